package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/health"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

func TestOldOVNCausesWarningOnlyWithTenants(t *testing.T) {
	for _, test := range []struct {
		version  string
		isTenant bool
		status   api.CheckStatus
	}{
		{"23.03.1", true, api.CheckWarning},
		{"24.09.4", true, api.CheckWarning},
		{"25.03.2", true, api.CheckWarning},
		{"25.03.2", false, api.CheckOK},
		{"25.03.3", true, api.CheckOK},
		{"25.03.10", true, api.CheckOK},
		{"25.09.2", true, api.CheckWarning},
		{"26.03.0", true, api.CheckWarning},
		{"26.03.1", true, api.CheckOK},
	} {
		global := &nbdb.NBGlobal{Options: map[string]string{"northd_internal_version": test.version + "-20.41.0-78.8"}}
		d := &doctor{liveness: &health.Liveness{Global: global}, options: Options{Credentials: []Credential{{IsTenant: test.isTenant}}}}
		c := check.New("versions")
		d.checkVersions(t.Context(), c)
		assert.Equal(t, test.status, c.Status, "%+v", test)
	}
}
