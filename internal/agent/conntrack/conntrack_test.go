package conntrack

import (
	"fmt"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// describe returns a text such as "zone 7: 6 10.0.0.1 -> 10.0.0.2:8080 via 10.0.9.9:80 established".
func describe(e Entry) string {
	text := fmt.Sprintf("zone %d: %d %s -> %s", e.Zone, e.Protocol, e.Client.Addr(), e.Server)
	if e.Destination != e.Server {
		text += fmt.Sprint(" via ", e.Destination)
	}
	if e.ICMPType != 0 {
		text += fmt.Sprint(" type ", e.ICMPType)
	}
	if e.ICMPCode != 0 {
		text += fmt.Sprint(" code ", e.ICMPCode)
	}
	return fmt.Sprint(text, " ", e.State)
}
