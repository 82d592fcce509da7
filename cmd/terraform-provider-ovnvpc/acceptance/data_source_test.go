package acceptance_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
)

// readData applies a configuration of data sources, and returns their attributes by address.
func (w *workspace) readData(hcl string) map[string]object {
	w.t.Helper()
	w.configure(hcl)
	w.expect(0, "apply", "-auto-approve")
	out, err := w.command("show", "-json").Output()
	require.NoError(w.t, err)
	var state struct {
		Values struct {
			Root struct {
				Resources []struct {
					Address string
					Values  object
				}
			} `json:"root_module"`
		}
	}
	require.NoError(w.t, json.Unmarshal(out, &state))
	data := map[string]object{}
	for _, r := range state.Values.Root.Resources {
		data[strings.TrimPrefix(r.Address, "data.")] = r.Values
	}
	return data
}

func TestDataSourceOfEachKind(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	for _, name := range []string{"offering", "one-address", "peering", "routes", "security-groups", "virtual-ip"} {
		i.cli("", "apply", "-f", filepath.Join(root, "examples", name))
	}
	stored := i.export()
	var hcl strings.Builder
	for id := range stored {
		fmt.Fprintf(&hcl, "data %q %q {\n  name = %q\n", typeOf(id.Kind), labelOf(id), id.Name)
		if !id.Kind.Global() {
			fmt.Fprintf(&hcl, "  vpc = %q\n", id.VPC)
		}
		hcl.WriteString("}\n")
	}
	w := i.newWorkspaceAs(wideEditor)
	data := w.readData(hcl.String())

	var kinds []model.Kind
	for id := range stored {
		kinds = append(kinds, id.Kind)
		info, _ := id.Kind.Info()
		require.Equal(t, info.NewStatus != nil, data[addressOf(id)]["status"] != nil, id)
	}
	require.Subset(t, kinds, model.Kinds())
	require.Equal(t, []any{"10.130.1.11"}, data["ovnvpc_attachment.forum_web-1"]["addresses"])
	require.Equal(t, "198.51.100.2", data["ovnvpc_port_forward.agency_wireguard"]["address"])
	require.Equal(t, "active", data["ovnvpc_peering.billing_monitoring"]["status"].(object)["state"])

	require.Contains(t, w.fail(`data "ovnvpc_vpc" "missing" { name = "missing" }`, "plan"), "not found")
}

func TestReportDataSources(t *testing.T) {
	t.Parallel()
	i := newInstallation(t)
	i.cli("", "apply", "-f", root+"/examples/expectations")
	const hcl = `
data "ovnvpc_trace" "sql" {
  vpc     = "clinic"
  from    = "web"
  to      = "records"
  traffic = "tcp/5432"
}
data "ovnvpc_trace" "inbound" {
  vpc  = "clinic"
  from = "outside"
  to   = "records"
}
data "ovnvpc_verify" "clinic" { vpc = "clinic" }
data "ovnvpc_exposure" "clinic" { vpc = "clinic" }
`
	w := i.newWorkspaceAs(wideEditor)
	require.Regexp(t, `"sql" \{ tier records has no attachments`, w.fail(hcl, "plan"))
	i.cli("{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: db-1, vpc: clinic}, spec: {tier: records}}", "apply", "-f", "-")
	data := w.readData(hcl)
	require.Equal(t, true, data["ovnvpc_trace.sql"]["reachable"])
	require.Equal(t, false, data["ovnvpc_trace.inbound"]["reachable"])
	require.Equal(t, true, data["ovnvpc_verify.clinic"]["holds"])
	require.Len(t, data["ovnvpc_verify.clinic"]["expectations"], 6)
	require.NotEmpty(t, data["ovnvpc_exposure.clinic"]["items"])
	require.Equal(t, "198.51.100.80", data["ovnvpc_exposure.clinic"]["items"].([]any)[0].(object)["address"])

	i.cli("", "delete", "floatingip", "clinic/site", "--override-expectations")
	data = w.readData(hcl)
	require.Equal(t, false, data["ovnvpc_verify.clinic"]["holds"])
	require.Equal(t, []any{}, data["ovnvpc_exposure.clinic"]["items"])
}
