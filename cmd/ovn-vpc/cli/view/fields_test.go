package view

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

type namedHop struct{ name string }

func (h *namedHop) String() string { return "via " + h.name }

func TestFieldColumnsFormatAnySpec(t *testing.T) {
	type hop struct {
		Attachment string `json:"attachment"`
		Weight     int    `json:"weight,omitempty"`
	}
	spec := struct {
		Destination netip.Prefix      `json:"destination"`
		Source      netip.Prefix      `json:"source,omitzero"`
		NextHops    []hop             `json:"nextHops"`
		Named       []namedHop        `json:"named"`
		Blackhole   bool              `json:"blackhole"`
		Limit       *int              `json:"limit"`
		Options     map[string]string `json:"options"`
		Hidden      string            `json:"-"`
	}{Destination: netip.MustParsePrefix("0.0.0.0/0"), NextHops: []hop{{"a", 0}, {"b", 2}}, Named: []namedHop{{"c"}},
		Limit: new(0), Options: map[string]string{"b": "\x1b", "a": "1"}}
	var got []string
	for _, c := range fieldColumns(reflect.TypeOf(spec), "unset", func(model.Spec) any { return spec }) {
		got = append(got, titleToLabel(c.title)+": "+c.cell(api.Object{Resource: &model.Resource{}}))
	}
	require.Equal(t, []string{"Destination: 0.0.0.0/0", "Source: unset", "Next hops: attachment=a,attachment=b weight=2",
		"Named: via c", "Blackhole: no", "Limit: 0", `Options: a=1,b="\x1b"`}, got)
}
