package drift_test

import (
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestRepairRestoresSessionAffinityAndSNATPorts(t *testing.T) {
	testflag.FullOnly(t)
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	f.NoError(f.apply(document("LoadBalancer v/sticky", `scheme: public, listeners: [{port: 80}], sessionAffinity: client-ip`) +
		document("PortForward v/high", `ports: [51820], attachment: w`)))
	good := f.dumpOVN()
	for _, command := range []string{
		"clear Load_Balancer loadbalancer/v/sticky/tcp selection_fields",
		"add Load_Balancer loadbalancer/v/sticky/tcp selection_fields tp_src",
		"set Load_Balancer loadbalancer/v/sticky/tcp options:affinity_timeout=60",
		"add Load_Balancer loadbalancer/v/b/tcp selection_fields ip_src",
		"set NAT <gateway/v/g/snat/10.0.0.0/16> external_port_range=32768-65535",
	} {
		f.nbctl(command)
		f.NotEmpty(f.findings(), command)
		f.True(f.repair(), command)
		f.Equal(good, f.dumpOVN(), command)
	}
}
