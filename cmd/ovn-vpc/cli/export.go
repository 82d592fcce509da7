package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

const exportLong = `Print the stored resources as specs. Applying the output to an empty database
recreates the same resources.

The output includes allocated IP and MAC addresses, and the managers of each
resource. It omits status and the built-in ACLs. The command fails if it cannot
read a stored record.

The export of one VPC has the annotation "ovn-vpc/apply: if-missing" on its
offering and external networks. An apply creates those if they are missing, but
does not change them, because other VPCs may share them.`

const exportExample = `  # Back up all resources
  ovn-vpc export > all.yaml

  # Copy a VPC to another database
  ovn-vpc export shop | ovn-vpc --nb tcp:[2001:db8::1]:6641 apply -f -`

func (a *app) newExportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "export [VPC]",
		Short:   "Export resources as specs that can be applied again",
		Long:    exportLong,
		Example: exportExample,
	}

	vpc := a.addVPCArg(cmd, "Export only this VPC, with its offering and external networks")
	a.addOutputFlag(cmd, outputYAML, outputJSON)

	cmd.RunE = a.runWithTimeout(func(ctx context.Context, _ []string) error {
		b, err := a.openBackend(ctx, northboundOnly)
		if err != nil {
			return err
		}
		defer b.Close()

		resources, err := b.Export(ctx, *vpc)
		if err != nil {
			return err
		}
		if *vpc != "" && len(resources) == 0 {
			return &api.NotFoundError{ID: model.VPCID(*vpc)}
		}

		documents := make([]model.Document, len(resources))
		for i, r := range resources {
			documents[i] = model.NewExportedDocument(r)
		}
		return a.printDocuments(documents)
	})
	return cmd
}
