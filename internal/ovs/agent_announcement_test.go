package ovs

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnnouncementReplacesOnlyThatOfItsOwner(t *testing.T) {
	announcement := AgentAnnouncement{Owner: "default", Services: []string{"plugs", "dns"}}
	for before, after := range map[string]string{
		"":                                   "ovn-vpc-agent=default:dns:plugs",
		"ovn-vpc-agent=default:plugs,as-gw":  "as-gw,ovn-vpc-agent=default:dns:plugs",
		"ovn-vpc-agent=default:dns:plugs,x=": "ovn-vpc-agent=default:dns:plugs,x=",
		"ovn-vpc-agent=other:dns":            "ovn-vpc-agent=other:dns,ovn-vpc-agent=default:dns:plugs",
	} {
		assert.Equal(t, after, announcement.MergeInto(before))
		found, ok := FindAgent(after, "default")
		assert.True(t, ok)
		assert.Equal(t, []string{"dns", "plugs"}, found.Services)
	}
	_, ok := FindAgent("ovn-vpc-agent=other:dns,ovn-vpc-uplink-up=default,ovn-vpc-agent", "default")
	assert.False(t, ok)
}
