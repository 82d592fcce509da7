package agent

import (
	"testing"

	"go.uber.org/goleak"

	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
