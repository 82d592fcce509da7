package doctor

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestMissedBackupCausesWarning(t *testing.T) {
	link := filepath.Join(t.TempDir(), "latest")
	checkAfter := func(age time.Duration) api.CheckStatus {
		c := check.New("databases")
		checkBackup(c, link, time.Now().Add(age))
		return c.Status
	}
	assert.Equal(t, api.CheckOK, checkAfter(27*time.Hour), "a host without the timer")

	require.NoError(t, os.Symlink("nb.db", link))
	assert.Equal(t, api.CheckOK, checkAfter(25*time.Hour))
	assert.Equal(t, api.CheckWarning, checkAfter(27*time.Hour))
}
