package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/schema"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
)

const initLong = `Write a commented starter spec with a VPC, a tier, an ACL and an attachment.

NAME is the name of the VPC; the default is "example". The spec is written to
NAME.yaml, and the JSON Schema for editors to ovn-vpc.schema.json next to it. An
existing file is never overwritten. No database is needed.`

const initExample = `  # Write shop.yaml, and apply it
  ovn-vpc init shop
  ovn-vpc apply -f shop.yaml

  # Print the spec instead
  ovn-vpc init shop --out -`

//go:embed starter.yaml
var starterTemplate string

func (a *app) newInitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "init [NAME]",
		Short:   "Write a starter spec for a new VPC",
		Long:    initLong,
		Example: initExample,
	}

	vpc := a.addVPCArg(cmd, "Name of the VPC, instead of the argument")
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	out := cmd.Flags().String("out", "", "File to create, or - for standard output (default NAME.yaml)")

	cmd.RunE = a.runOffline(func(context.Context, []string) error {
		name := cmp.Or(*vpc, "example")
		spec, err := renderStarter(name)
		if err != nil {
			return err
		}
		if *out == "-" {
			a.printer.PrintExact(spec)
			return nil
		}
		return a.writeStarter(cmp.Or(*out, name+".yaml"), name, spec)
	})
	return cmd
}

// renderStarter returns the starter spec for a VPC.
func renderStarter(vpc string) (string, error) {
	if !model.VPCID(vpc).HasValidNames() {
		return "", usageErrorf("invalid VPC name %q: must be 1 to 63 lowercase letters, digits or hyphens (to choose the file, use --out)", vpc)
	}

	var scalar strings.Builder // quoted if YAML would read the name as a number or a boolean
	if err := manifest.EncodeYAML(&scalar, vpc); err != nil {
		return "", err
	}
	spec := strings.ReplaceAll(starterTemplate, "$NAME", strings.TrimSpace(scalar.String()))
	if _, diags := manifest.Load(manifest.Input{Data: []byte(spec)}); diags.HasErrors() {
		return "", usageErrorf("invalid VPC name: %s", diags.Errors()[0].Problem)
	}
	return spec, nil
}

// writeStarter creates the spec at path, and the schema next to it unless that exists. It then prints the next steps.
func (a *app) writeStarter(path, vpc, spec string) error {
	err := createFile(path, []byte(spec))
	if errors.Is(err, fs.ErrExist) {
		return usageErrorf("%s already exists: choose another NAME, or another file with --out", path)
	}
	if err != nil {
		return fmt.Errorf("writing the spec: %w", err)
	}

	var data bytes.Buffer
	printer := view.Printer{Out: bufio.NewWriter(&data), Err: a.printer.Err}
	printer.PrintJSON(schema.ForEditors())
	_ = printer.Out.Flush() // writing to a buffer cannot fail

	schemaPath := filepath.Join(filepath.Dir(path), "ovn-vpc.schema.json") // as in starter.yaml
	switch err := createFile(schemaPath, data.Bytes()); {
	case err == nil:
		a.printer.Printf("Created %s for editors.\n", schemaPath)
	case !errors.Is(err, fs.ErrExist):
		return fmt.Errorf("writing the schema: %w", err)
	}

	a.printer.Printf(`Created %[1]s. Edit it, then run:

  ovn-vpc validate -f %[1]s
  ovn-vpc plan -f %[1]s
  ovn-vpc apply -f %[1]s
  ovn-vpc describe vpc %[2]s
`, path, vpc)
	return nil
}

// createFile writes a new file. The error matches fs.ErrExist if the path is taken.
func createFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}
