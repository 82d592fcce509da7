package drift_test

import (
	"fmt"
	"testing"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func (f *fixture) corruptRecord(id string) {
	f.nbctl(fmt.Sprintf(recordDamage["corrupt"], recordRow(id)))
}

func TestRepairCorrectsDriftBesideUnreadableRecord(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	good := f.dumpOVN()
	f.corruptRecord("Expectation v/e")
	f.nbctl("set Logical_Router v options:chassis=h9")
	f.False(f.repair())
	f.Equal(good, f.dumpOVN())

	// The VPC's own rows now stay as they are, because its log meters depend on the ACLs. So do the rows of services.
	f.corruptRecord("ACL v/l")
	f.nbctl("lsp-del v/w -- lr-nat-del v dnat_and_snat -- remove Logical_Router v nat <gateway/v/g/snat/10.0.0.0/16>")
	f.False(f.repair())
	f.Equal(good, f.dumpOVN())
}

func TestRepairKeepsRowsOfRecordThatIsLostWithItsMarker(t *testing.T) {
	f := newFixture(t)
	f.applyGroups()
	good := f.dumpOVN()
	f.nbctl("destroy Copp <record/VirtualIP/v/vip> <marker/VirtualIP/v/vip>")
	f.False(f.repair())
	f.Equal(good, f.dumpOVN())

	f.NoError(f.cascade("VirtualIP v/vip"))
	f.Empty(f.findings())
}

func TestWrongLabelIsNotMistakenForLostRecord(t *testing.T) {
	f := newFixture(t)
	good := f.dumpOVN()
	f.nbctl(`set Logical_Switch_Port v/w external_ids:ovn-vpc\:resource="VirtualIP\u0020v/none"`)
	f.True(f.repair())
	f.Equal(good, f.dumpOVN())
}

func TestUpdateKeepsValuesOfUnreadableRecord(t *testing.T) {
	f := newFixture(t)
	f.applyGroups()
	good := f.dumpOVN()
	f.corruptRecord("VirtualIP v/vip")

	// The port security of the attachment includes the virtual IP.
	err := f.apply(document("Attachment v/m", groupResources["Attachment v/m"]+", hostname: m"))
	f.ErrorAs(err, new(*api.CorruptError))
	f.ErrorContains(err, "VirtualIP v/vip")
	f.Equal(good, f.dumpOVN())

	f.NoError(f.apply(document("Attachment v/w", resources["Attachment v/w"]+", hostname: w")))
	f.Contains(f.nbctl("lsp-get-options v/w"), "hostname")
}

func TestRepairFlagKeepsRowsThatAnUnreadableRecordNeeds(t *testing.T) {
	f := newExternalFixture(t, sandbox.Options{NoNorthd: true})
	f.NoError(f.cascade("PortForward v/dns")) // p must be the last readable service
	good := f.dumpOVN()
	f.corruptRecord("LoadBalancer v/b")
	f.OverwriteCorrupt = true

	// Without any service, the tiers would stop tracking connections.
	f.ErrorContains(f.cascade("PortForward v/p"), "LoadBalancer v/b is missing or corrupt")
	f.Equal(good, f.dumpOVN())

	f.NoError(f.cascade("LoadBalancer v/b"))
	f.NoError(f.cascade("PortForward v/p"))
	f.Empty(f.findings())
}

func TestRecoveryOfOneRecordKeepsRowsOfAnother(t *testing.T) {
	f := newFixture(t)
	f.applyGroups()
	good := f.dumpOVN()
	f.corruptRecord("Attachment v/m")
	f.corruptRecord("VirtualIP v/vip")
	f.OverwriteCorrupt = true

	attachment := document("Attachment v/m", groupResources["Attachment v/m"])
	f.ErrorContains(f.apply(attachment), "or in the same command")
	f.Equal(good, f.dumpOVN())
	f.NoError(f.apply(attachment + document("VirtualIP v/vip", groupResources["VirtualIP v/vip"])))
	f.Equal(good, f.dumpOVN())
}

func TestChangeKeepsLinkToUnreadablePeer(t *testing.T) {
	f := newFixture(t)
	f.NoError(f.apply(document("VPC zoo", "cidrs: [10.1.0.0/16]") +
		document("Peering zoo/secret", "peer: v") + document("Peering v/zoo", "peer: zoo")))
	good := f.dumpOVN()
	f.corruptRecord("Peering zoo/secret")

	f.NoError(f.apply(document("ACL v/new", "")))
	f.NoError(f.cascade("ACL v/new"))
	err := f.apply(document("Peering v/zoo", "peer: zoo, cidrs: [10.0.1.0/24]"))
	f.ErrorContains(err, "a record of the peer VPC zoo is missing or corrupt")
	report, err := f.Drift(f.ctx, "v", true, api.WaitNone)
	f.NoError(err)
	f.Len(report.Findings, 1)
	f.NotContains(report.Findings[0].Problem, "secret")
	f.Equal(good, f.dumpOVN())
}
