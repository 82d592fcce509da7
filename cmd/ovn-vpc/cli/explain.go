package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
)

const explainLong = `Describe the fields of a kind, or find the resource and rule that an OVN row,
logical flow or log line comes from.

For KIND or KIND.FIELD, such as tier.spec.dhcp, it prints the type and meaning of
the field and of the fields inside it. No database is needed. If an empty value
is not the same as omitting the field, the line EMPTY explains the difference.

Any other argument is one of:

    UUID      the UUID of a northbound row
    HINT      its first 8 digits, as in a flow's stage-hint, or an ACL's label
    ACL-NAME  the name of an OVN ACL, as in ovn-controller's log
    SET-NAME  the name of a port group or address set, as in a match
    -         standard input: ovn-controller's log, or the output of ovn-trace
              or "ovn-sbctl lflow-list"

With -f, the output includes the file and line of each resource or rule. If no
database is configured and the default socket does not respond, only the files
are used.`

const explainExample = `  # Describe the fields of a tier
  ovn-vpc explain tier.spec

  # List all fields of an ACL
  ovn-vpc explain acl --recursive

  # Look up an ACL name from a log
  ovn-vpc explain shop/db/ingress/20

  # Find the file and line for a stage-hint
  ovn-vpc explain f196ca85 -f examples/three-tier/

  # Explain the latest ACL log entries
  grep acl_log /var/log/ovn/ovn-controller.log | tail | ovn-vpc explain -

  # List the rules that an ovn-trace matched
  ovn-trace "$MICROFLOW" | ovn-vpc explain -`

func (a *app) newExplainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "explain {KIND[.FIELD]... | UUID | HINT | ACL-NAME | SET-NAME | -}",
		Short:   "Describe spec fields, or map OVN rows and log lines to resources",
		Long:    explainLong,
		Example: explainExample,
		Args: a.requireArgs(1, 1, "expected KIND[.FIELD], a UUID, a stage hint, an ACL name, or - for standard input; "+
			"the kinds are "+strings.Join(kindNames(), ", ")),
	}
	cmd.ValidArgsFunction = completeFirstArgs(1, completeFieldPath)

	recursive := cmd.Flags().Bool("recursive", false, "List all nested fields of a kind, without descriptions")
	paths := addFilenameFlag(cmd)
	vpc := a.addVPCFlag(cmd, "Search only the rows of this VPC")
	a.addOutputFlag(cmd, outputTable, outputJSON)

	cmd.RunE = a.runOffline(func(ctx context.Context, args []string) error {
		text := args[0]
		switch {
		case isFieldPath(text):
			return a.explainField(text, *recursive)
		case *recursive:
			return usageErrorf("--recursive requires KIND[.FIELD], such as tier.spec")
		case text == "-":
			resume := progress.Suspend(ctx)
			data, err := io.ReadAll(a.stdin)
			resume()
			if err != nil {
				return fmt.Errorf("reading standard input: %w", err)
			}
			text = string(textfile.Decode(data))
		}

		if err := a.resolveConnection(roleClient); err != nil {
			return err
		}
		return a.runAnalysis(ctx, &analysisFiles{paths: paths}, withSouthbound, func(b backend, in analysisInput) error {
			a.printer.PrintDiagnostics(in.warnings)
			explanations, err := b.Explain(ctx, *vpc, text, in.set)
			if err != nil {
				return err
			}

			if len(explanations) == 0 && *vpc != "" {
				return fmt.Errorf("no managed OVN row of VPC %q matches the input (omit --vpc to search all VPCs)", *vpc)
			}
			if len(explanations) == 0 {
				return errors.New("no managed OVN row matches the input")
			}
			a.printOutput(explanations, func() { a.printer.PrintExplanations(explanations) })
			return nil
		})
	})
	return cmd
}
