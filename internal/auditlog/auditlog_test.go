package auditlog

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// formatLine returns the attributes of a write as they appear in a text log.
func formatLine(w Write) string {
	var line strings.Builder
	slog.New(slog.NewTextHandler(&line, nil)).Info("m", w.Attrs()...)
	_, attrs, _ := strings.Cut(line.String(), "msg=m ")
	return strings.TrimSuffix(attrs, "\n")
}

func createVPC(name string, committed int) api.VPCResult {
	change := api.ResourceChange{Action: api.ActionCreate, Kind: model.KindVPC, Name: name}
	return api.VPCResult{VPC: name, Committed: committed, Changes: []api.ResourceChange{change}}
}

func TestOnlyPossibleChangesAreListed(t *testing.T) {
	both := []api.VPCResult{createVPC("a", 1), createVPC("b", 1)}
	first := []api.VPCResult{createVPC("a", 1), createVPC("b", 0)}
	none := []api.VPCResult{createVPC("a", 0)}
	for _, c := range []struct {
		write Write
		want  string
	}{
		{Write{api.Result{VPCs: both}, Succeeded}, `outcome=committed changes="create VPC a, create VPC b"`},
		{Write{api.Result{}, Succeeded}, `outcome=unchanged`},
		{Write{api.Result{VPCs: first}, Failed}, `outcome=partial changes="create VPC a"`},
		{Write{api.Result{VPCs: none}, Failed}, `outcome=rejected`},
		{Write{api.Result{VPCs: first}, Uncertain}, `outcome=unknown changes="create VPC a, create VPC b"`},
		{Write{api.Result{VPCs: none, DryRun: true}, Succeeded}, `outcome=dry-run changes="create VPC a"`},
		{Write{api.Result{VPCs: none, DryRun: true}, Uncertain}, `outcome=rejected`},
	} {
		require.Equal(t, c.want, formatLine(c.write))
	}
}

func TestLargeWritesAreBoundedAndListTheStructureFirst(t *testing.T) {
	attachments := api.VPCResult{VPC: "a", Committed: 1}
	for i := range 1000 {
		name := fmt.Sprint("vm-", i, "\n", strings.Repeat("x", 56))
		attachments.Changes = append(attachments.Changes,
			api.ResourceChange{Action: api.ActionCreate, Kind: model.KindAttachment, VPC: "a", Name: name})
	}
	line := formatLine(Write{Result: api.Result{VPCs: []api.VPCResult{attachments, createVPC("b", 1)}}})
	require.Contains(t, line, `changes="create VPC b, create Attachment a/vm-0\n`)
	require.Contains(t, line, " omitted=901")
	require.NotContains(t, line, "\n")
	require.Less(t, len(line), 48<<10)
}
