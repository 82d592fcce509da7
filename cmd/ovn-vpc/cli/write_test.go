package cli

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/engine"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// slowUser answers yes after doing something else.
type slowUser func()

func (meanwhile slowUser) Read(p []byte) (int, error) {
	meanwhile()
	return copy(p, "y\n"), nil
}

func TestPromptDoesNotUseUpTimeout(t *testing.T) {
	ctx, expire := context.WithCancel(t.Context())
	defer expire()
	a := newApp(slowUser(expire), io.Discard, io.Discard, func(string) string { return "" })
	a.terminal, a.flags.timeout = io.Discard, defaultTimeout
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	_, err := a.newWriteCommand(cmd).run(ctx, newLocalBackend(engine.New(engine.EmptyDatabase{}, "default", "cli")), change{
		execute: func(ctx context.Context, _ backend) (*api.Result, error) { return &api.Result{}, ctx.Err() },
		ask:     func(*api.Result) string { return "Proceed?" },
	})
	require.NoError(t, err)
	require.Error(t, ctx.Err(), "the user was not asked")
}

func TestApprovalDoesNotCoverLaterResources(t *testing.T) {
	s := startEnvironment(t, envNoNorthd)
	url, _ := startServer(t, s, "--insecure")
	for _, access := range []string{"--nb=" + s.NB(), "--server=" + url} {
		execute := func(stdin io.Reader, args ...string) error {
			a := newApp(stdin, io.Discard, io.Discard, func(string) string { return "" })
			a.terminal = io.Discard
			root := a.newRootCommand()
			root.SetArgs(append(args, access))
			return root.ExecuteContext(t.Context())
		}
		create := func(kind model.Kind, metadata, spec string) {
			text := "{apiVersion: ovn-vpc/v1, kind: " + string(kind) + ", metadata: {" + metadata + "}, spec: {" + spec + "}}"
			require.NoError(t, execute(strings.NewReader(text), "apply", "-f", "-"))
		}
		create(model.KindVPC, "name: shop", "cidrs: [10.0.0.0/16]")
		addTier := slowUser(func() { create(model.KindTier, "name: web, vpc: shop", "cidrs: [10.0.1.0/24]") })
		err := execute(addTier, "delete", "vpc", "shop", "--cascade")
		require.ErrorContains(t, err, "changed since the plan was shown")
		require.Equal(t, exitConflict, exitCodeFor(err))
		require.NoError(t, execute(addTier, "delete", "vpc", "shop", "--cascade"))
	}
}
