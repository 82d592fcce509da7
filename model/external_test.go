package model_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func validateNew(set *model.Set, complete bool) diag.Diagnostics {
	return model.Validate(set.Resources, func(model.ID) *model.Resource { return nil }, func(string) bool { return complete })
}

// Validation continues after errors, so it sees missing resources and fields that could not be decoded.
func TestValidationAcceptsPartlyInvalidInput(t *testing.T) {
	random, field := testflag.Rand(t.Name()), regexp.MustCompile(`\w+: (\[[^\]]*\]|"[^"]*"|[\w./-]+)`)
	for _, name := range []string{"gateway", "floatingip", "portforward", "loadbalancer"} {
		archive, err := txtar.ParseFile("testdata/" + name + ".txtar")
		require.NoError(t, err)
		valid := string(slices.Concat(archive.Files[0].Data, []byte("---\n"), archive.Files[1].Data))
		for i := range testflag.Cases(100, 3000) {
			text := field.ReplaceAllStringFunc(valid, func(pair string) string {
				if random.IntN(20) > 0 {
					return pair
				}
				key, _, _ := strings.Cut(pair, ":")
				return key + []string{": null", ": []", ": x", ": [x]", ": [{}]", `: ""`, "Typo: 1"}[random.IntN(7)]
			})
			set, _ := manifest.Load(manifest.Input{Name: name, Data: []byte(text)})
			require.NotEmpty(t, set.Resources, text)
			require.NotPanics(t, func() { validateNew(set, i%2 == 0) }, text)
		}
	}
}

func TestZeroValuesInGoSelectDefaults(t *testing.T) {
	for kind, c := range map[model.Kind]struct {
		spec model.Spec
		want string
	}{
		model.KindExternalNetwork: {&model.ExternalNetworkSpec{PhysicalNetwork: "p", Chassis: []string{"a"},
			CIDRs: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}, `"gatewayAddresses":["192.0.2.1"]`},
		model.KindGateway:     {&model.GatewaySpec{Network: "n"}, `"type":"public","snat":true`},
		model.KindPortForward: {&model.PortForwardSpec{Attachment: "a", Ports: []model.PortRange{{First: 1, Last: 1}}}, `"protocol":"tcp"`},
		model.KindLoadBalancer: {&model.LoadBalancerSpec{Scheme: model.SchemePublic, Listeners: []model.Listener{{Port: 1}},
			HealthCheck: &model.HealthCheck{Timeout: 1}}, `{"interval":5,"timeout":1,"healthyThreshold":2,"unhealthyThreshold":3}`},
	} {
		r := &model.Resource{Kind: kind, Metadata: model.Metadata{Name: "r"}, Spec: c.spec}
		if !kind.Global() {
			r.Metadata.VPC = "shop"
		}
		sent, err := json.Marshal(model.NewDocument(r))
		require.NoError(t, err)
		stored, err := model.MarshalStored(mustLoad(t, string(sent)).Resources[0])
		require.NoError(t, err)
		require.Contains(t, string(stored), c.want)
	}
}

// repeatDocument returns count documents. It replaces each # with the number of the document.
func repeatDocument(count int, kind model.Kind, metadata, spec string) string {
	var text strings.Builder
	for i := range count {
		document := fmt.Sprintf("---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {%s}, spec: {%s}}\n", kind, metadata, spec)
		text.WriteString(strings.ReplaceAll(document, "#", fmt.Sprint(i)))
	}
	return text.String()
}

func gatewaysOnOneNetwork(count int) string {
	return repeatDocument(1, model.KindExternalNetwork, "name: net", "physicalNetwork: p, cidrs: [192.0.2.0/24], chassis: [a, b, c]") +
		repeatDocument(count, model.KindVPC, "name: v#", "cidrs: [10.0.0.0/16]") +
		repeatDocument(count, model.KindGateway, "name: g, vpc: v#", "network: net")
}

func TestExternalSizeLimits(t *testing.T) {
	base := gatewaysOnOneNetwork(1) + repeatDocument(1, model.KindTier, "name: t, vpc: v0", "cidrs: [10.0.0.0/24]") +
		repeatDocument(5, model.KindAttachment, "name: a#, vpc: v0", "tier: t")
	services := func(kind model.Kind, spec string) func(int) string {
		return func(count int) string { return base + repeatDocument(count, kind, "name: s#, vpc: v0", spec) }
	}
	const balancer = "scheme: public, listeners: [{port: 1}, {port: 2}], backends: [a0, a1, a2, a3, a4]"
	for message, c := range map[string]struct {
		limit int
		build func(count int) string
	}{
		"net has 151 gateways": {150, gatewaysOnOneNetwork},
		"257 load balancers":   {256, services(model.KindLoadBalancer, balancer)},
		"2010 health probes":   {200, services(model.KindLoadBalancer, balancer+", healthCheck: {}")},
		"52000 matches":        {25, services(model.KindPortForward, "address: 192.0.2.1#, ports: [1-1000], attachment: a0")},
	} {
		require.Empty(t, validateNew(mustLoad(t, c.build(c.limit)), true))
		found := validateNew(mustLoad(t, c.build(c.limit+1)), true)
		require.Len(t, found, 1)
		require.Contains(t, found[0].Problem, message)
	}
}
