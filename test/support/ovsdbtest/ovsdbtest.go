// Package ovsdbtest runs a single ovsdb-server, whose rows a test writes itself.
package ovsdbtest

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/labtest"
	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// StartServer runs an ovsdb-server with a schema in which pairs of strings are
// replaced. It returns a client, the process, and a function that runs ovsdb-client transact.
func StartServer(t *testing.T, database, schema string, replacements ...string) (*nbdb.Client, *os.Process, func(ops ...string)) {
	testflag.SkipIfShort(t, "needs OVN")
	dir := labtest.TempDir(t)
	bin := &sandbox.Binaries{Root: labtest.Root()}
	data, err := os.ReadFile(labtest.Root() + "/usr/share/" + schema)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/schema", []byte(strings.NewReplacer(replacements...).Replace(string(data))), 0o600))
	_, err = bin.Run(t.Context(), "ovsdb-tool", "create", dir+"/db", dir+"/schema")
	require.NoError(t, err)
	remote := "unix:" + dir + "/sock"
	cmd := bin.Command(t.Context(), "ovsdb-server", "--unixctl="+dir+"/ctl", "--remote=p"+remote, dir+"/db")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	var c *nbdb.Client
	require.Eventually(t, func() bool {
		c, err = nbdb.Dial(t.Context(), nbdb.Options{Remotes: remote, Database: database, InactivityTimeout: 2 * time.Second})
		return err == nil
	}, testflag.Scale(time.Minute), 10*time.Millisecond)
	t.Cleanup(c.Close)
	return c, cmd.Process, func(ops ...string) {
		out, err := bin.Run(t.Context(), "ovsdb-client", "transact", remote, fmt.Sprintf("[%q,%s]", database, strings.Join(ops, ",")))
		require.NoError(t, err)
		require.NotContains(t, out, `"error"`)
	}
}

// InsertRow returns an insert operation (RFC 7047, 5.2.1). name is its uuid-name, and columns are JSON members.
func InsertRow(table, name, columns string) string {
	return fmt.Sprintf(`{"op":"insert","table":%q,"uuid-name":%q,"row":{%s}}`, table, name, columns)
}

// Must returns value, and panics if there is an error.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
