package sbdb

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnnouncementCarriesTheURL(t *testing.T) {
	announcement := AgentAnnouncement{Owner: "default", Services: []string{"dns"}, URL: "https://[2001:db8::1]:9477"}
	options := announcement.MergeInto("ovn-vpc-agent=default:dns@http://192.0.2.1:1")
	assert.Equal(t, "ovn-vpc-agent=default:dns@https://[2001:db8::1]:9477", options)
	found, _ := FindAgent(options, "default")
	assert.Equal(t, announcement, found)
}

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
