package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

const tokenNewLong = `Create a bearer token for "ovn-vpc serve --tokens FILE".

The token is printed to standard output and cannot be recovered later. The entry
for the token file is printed to standard error, or added to the file with
--append. It contains only the token's SHA-256 hash. Each entry is one line:

    NAME ROLE PATTERN[,PATTERN...] CREDENTIAL [EXPIRES] [offering=NAME]

Each role includes the permissions of the previous one:

    viewer    read, watch and plan
    editor    change VPCs and their resources
    operator  set chassis, migratingTo, plug, interfaceID, bandwidth and suspended;
              choose the offering of a new VPC, if the entry names none
    admin     repair drift

Patterns are shell globs that match VPC names, for example:

    shop    shop-*    team[12]-?    *

Only an admin of all VPCs can write offerings and external networks, change a
VPC's offering, and use internal plugs. To set quotas for a tenant, create an
editor token with --offering. Entries with different names and offerings belong
to different tenants, so their patterns must not overlap, as red-* and red-team-*
do. --append and the server check this.

To authorize a client certificate that is signed by the server's --client-ca, use
cert:CN=NAME or cert:sha256:FINGERPRINT as the CREDENTIAL.

A running server reloads the file within seconds. To revoke a token, delete its
entry. Deleting or changing an entry also closes its open requests and watches.`

const tokenNewExample = `  # Create a token for CI and add it to the token file
  ovn-vpc token new --name ci --role editor --vpc 'shop-*' --append tokens > ci.token

  # Create a tenant token that is limited by the offering "red"
  ovn-vpc token new --name red --role editor --vpc 'red--*' --offering red

  # Create a read-only token that expires in 90 days
  ovn-vpc token new --name monitor --role viewer --vpc '*' --valid-for 90d -o json`

// tokenOutput is the JSON output of "token new".
type tokenOutput struct {
	Token string `json:"token"`
	Line  string `json:"line"` // entry for the token file
}

func (a *app) newTokenCommand() *cobra.Command {
	return a.newParentCommand("token", "Manage bearer tokens for the server", a.newTokenNewCommand())
}

func (a *app) newTokenNewCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "new",
		Short:   "Create a bearer token",
		Long:    tokenNewLong,
		Example: tokenNewExample,
		Args:    a.requireNoArgs(),
	}

	var grant auth.Grant
	flags := cmd.Flags()
	flags.StringVar(&grant.Name, "name", "", "Name of the client, as shown in logs (required)")
	addEnumFlag(cmd, &grant.Role, "role", "", "Role to grant (required)", auth.Roles()...)
	flags.StringArrayVar(&grant.VPCs, "vpc", nil, "Pattern of the VPC names that the role applies to; can be repeated (required)")
	flags.StringVar(&grant.Offering, "offering", "", "Offering to assign to every VPC that the token creates")
	var validFor time.Duration
	flags.Var((*ageValue)(&validFor), "valid-for", "Lifetime of the token, such as 12h or 90d (default: no expiry)")
	flags.Lookup("valid-for").DefValue = ""
	tokenFile := flags.String("append", "", "Append the entry to this token file, creating it if necessary")
	registerCompletion(cmd, "name", cobra.NoFileCompletions)
	registerCompletion(cmd, "offering", cobra.NoFileCompletions)
	registerCompletion(cmd, "vpc", a.completeVPCs)
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runOffline(func(context.Context, []string) error {
		if flags.Changed("offering") && grant.Offering == "" {
			return usageErrorf("--offering must not be empty: omit the flag for a token without limits")
		}
		if len(grant.VPCs) == 0 {
			return usageErrorf("--vpc is required: specify a VPC, a pattern such as 'shop-*', or '*' for all VPCs")
		}
		if validFor > 0 {
			grant.Expires = time.Now().Add(validFor)
		}
		return a.issueToken(grant, *tokenFile)
	})
	return cmd
}

// issueToken generates and prints a token for grant. If tokenFile is set, the token is printed only
// after its entry has been saved.
func (a *app) issueToken(grant auth.Grant, tokenFile string) error {
	token, credential, err := auth.NewToken(rand.Reader)
	if err != nil {
		return err
	}
	grant.Credential = credential
	if err := grant.Check(); err != nil {
		return usageErrorf("invalid --name, --role, --vpc or --offering: %w", err)
	}

	line := grant.String()
	if tokenFile != "" {
		if err := appendToTokenFile(tokenFile, line); err != nil {
			return err
		}
	}

	a.printOutput(tokenOutput{Token: token, Line: line}, func() {
		a.printer.Printf("%s\n", token)
		if tokenFile == "" {
			a.printer.Noticef("%s", line)
		}
	})
	return nil
}

// appendToTokenFile appends a line in a single write, so that concurrent readers and writers see
// only complete lines. The file keeps its mode, owner and encoding. A file that is invalid, or would
// become invalid, is left unchanged, because the server would not load it.
func appendToTokenFile(path, line string) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("opening the token file: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	data, err := io.ReadAll(f)
	if err != nil {
		return fmt.Errorf("reading the token file: %w", err)
	}
	if _, err := auth.ParseGrants(path, data); err != nil {
		return usageErrorf("cannot append to an invalid token file: %w", err)
	}

	if text := textfile.Decode(data); len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
		line = "\n" + line
	}
	encoded, err := textfile.EncodeLike(data, line+"\n")
	if err != nil {
		return fmt.Errorf("appending to the token file: %w", err)
	}
	if _, err := auth.ParseGrants(path, append(data, encoded...)); err != nil {
		return usageErrorf("the new entry would make the token file invalid: %w", err)
	}

	if _, err := f.Write(encoded); err != nil {
		return fmt.Errorf("appending to the token file: %w", err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("appending to the token file: %w", err)
	}
	return nil
}
