package cli

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowInputDoesNotUseUpTheDefaultTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stdin, generator := io.Pipe()
		go func() {
			time.Sleep(2 * defaultTimeout) // on the fake clock
			_, err := io.WriteString(generator, "{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16]}}")
			generator.CloseWithError(err)
		}()

		a := newApp(stdin, io.Discard, io.Discard, func(string) string { return "" })
		a.flags.timeout = defaultTimeout
		a.flags.isSet = func(string) bool { return false }
		ctx, cancel := a.withTimeout(t.Context())
		defer cancel()

		set, _, err := a.loadFiles(ctx, []string{"-"}, validateOffline)
		require.NoError(t, err)
		require.Len(t, set.Resources, 1)
		require.NoError(t, ctx.Err())

		// What follows the input is limited again.
		start := time.Now()
		<-ctx.Done()
		require.Equal(t, defaultTimeout, time.Since(start))
	})
}
