package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now() // on the fake clock
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		require.True(t, For(ctx, time.Second))
		require.Equal(t, time.Second, time.Since(start))

		require.False(t, For(ctx, time.Hour))
		require.Equal(t, time.Minute, time.Since(start))
	})
}
