package cli

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli/view"
	"github.com/ovn-vpc/ovn-vpc/internal/analysis/lint"
	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

const validateLong = `Validate specs without connecting to a database.

A VPC that is defined in the input is treated as complete, so an unresolved
reference in it is an error. Other unresolved references, including those to
offerings and external networks, are warnings, because the resource may exist in
the database.

For VPCs that are defined in the input, the command also warns about likely
mistakes:

  - unreachable or redundant rules
  - rules that deny only IPv4 in a dual-stack tier
  - remote prefixes that can never match
  - unused ACLs
  - stateless ACLs that block replies
  - port forwards and listeners that ACLs or security groups block
  - security groups that block VRRP for a virtual IP
  - security groups whose open egress cancels the restriction of another
  - tiers that are almost out of addresses`

const validateExample = `  # Validate all specs in a directory
  ovn-vpc validate -f examples/three-tier/

  # Also fail on likely mistakes, for CI
  ovn-vpc validate -f shop/ --strict

  # Validate specs from standard input
  generate-specs | ovn-vpc validate -f -`

func (a *app) newValidateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "validate -f FILE",
		Short:   "Validate specs without a database",
		Long:    validateLong,
		Example: validateExample,
		Args:    a.requireNoFileArgs(),
	}

	paths := addFilenameFlag(cmd)
	strict := cmd.Flags().Bool("strict", false, "Treat likely mistakes as errors")
	a.addOutputFlag(cmd, outputText, outputJSON)

	cmd.RunE = a.runOffline(func(ctx context.Context, _ []string) error {
		set, diags, err := a.loadFiles(ctx, *paths, validateCompleteVPCs)
		if err != nil {
			return err
		}

		diags = append(diags, validateCompleteVPCs(set)...)
		if !diags.HasErrors() {
			findings, err := lintVPCs(ctx, set, *strict)
			if err != nil {
				return err
			}
			diags = append(diags, findings...)
		}
		diags.Sort()
		if diags.HasErrors() {
			return &api.InvalidError{Diagnostics: diags}
		}

		a.printOutput(newValidateOutput(set, diags), func() {
			a.printer.PrintDiagnostics(diags)
			a.noteImplicitDeny(set.Resources)
			a.printer.Printf("Valid: %s.\n", view.SummarizeKinds(set))
		})
		return nil
	})
	return cmd
}

// lintVPCs lints each VPC that set defines. The findings are warnings, or errors if strict is set.
func lintVPCs(ctx context.Context, set *model.Set, strict bool) (diag.Diagnostics, error) {
	var diags diag.Diagnostics
	byVPC := model.ByVPC(set.Resources)
	for _, r := range set.Resources {
		if r.Kind != model.KindVPC {
			continue
		}

		vpc := r.Metadata.Name
		progress.Report(ctx, "checking VPC %s", vpc)
		resources := slices.Concat(byVPC[vpc], byVPC[model.SharedScope])
		findings, err := lint.Check(ctx, vpc, resources, lint.CountAddresses(vpc, byVPC[vpc]))
		if err != nil {
			return nil, err
		}
		diags = append(diags, findings...)
	}

	if strict {
		diags = diags.AsErrors()
	}
	return diags, nil
}

// validateOutput is the JSON output of a successful validation.
type validateOutput struct {
	Valid       bool             `json:"valid"`
	Resources   []resourceName   `json:"resources"`
	Diagnostics diag.Diagnostics `json:"diagnostics"`
}

type resourceName struct {
	Kind model.Kind `json:"kind"`
	VPC  string     `json:"vpc,omitempty"`
	Name string     `json:"name"`
}

func newValidateOutput(set *model.Set, diags diag.Diagnostics) validateOutput {
	v := validateOutput{Valid: true, Resources: []resourceName{}, Diagnostics: append(diag.Diagnostics{}, diags...)}
	for _, r := range set.Resources {
		v.Resources = append(v.Resources, resourceName{r.Kind, r.Metadata.VPC, r.Metadata.Name})
	}
	return v
}
