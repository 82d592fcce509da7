package plug

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

func newTestConfig() plugConfig {
	return plugConfig{Attachment: "shop/web-1", InterfaceID: "shop/web-1", MAC: "0a:58:0a:0a:01:05",
		Plug: model.PlugSpec{Type: model.PlugNetns, Name: "shop.web-1"},
		Net:  translate.GuestNet{Addresses: []netip.Prefix{netip.MustParsePrefix("10.10.1.5/24")}, MTU: 1442}}
}

func TestInterfaceNamesAreShortAndUnique(t *testing.T) {
	seen := map[string]string{}
	rapid.Check(t, func(t *rapid.T) {
		cfg := newTestConfig()
		cfg.InterfaceID = rapid.StringN(1, 253, -1).Draw(t, "id")
		name := interfaceName("default", cfg, 0)
		require.LessOrEqual(t, len(name), 15)
		require.Regexp(t, `^vp[0-9a-f]{12}$`, name)
		require.Contains(t, []string{"", cfg.InterfaceID}, seen[name])
		seen[name] = cfg.InterfaceID
		require.NotEqual(t, name, interfaceName("default", cfg, 1), "a retry must produce another name")
		require.NotEqual(t, name, interfaceName("other", cfg, 0))
		cfg.Plug = model.PlugSpec{Type: model.PlugTap, Name: "mine"}
		require.Equal(t, "mine", interfaceName("default", cfg, 1))
	})
	require.NotEqual(t, ownershipAlias("a", "bc", "x"), ownershipAlias("ab", "c", "x"))
}

func TestParseDesiredPlug(t *testing.T) {
	newRequest := func(pairs ...string) sbdb.Request {
		request := sbdb.Request{LogicalPort: "shop/web-1", ExternalIDs: map[string]string{translate.KeyOwner: "default",
			translate.KeySpec: `{"metadata":{"name":"web-1","vpc":"shop"},"spec":{"tier":"web","chassis":"hv1","plug":{"type":"netns"}}}`,
			translate.KeyNet:  `{"addresses":["10.10.1.5/24"],"gateways":["10.10.1.1"],"vpc":["10.10.0.0/16"],"mtu":1442}`}}
		for i := 0; i < len(pairs); i += 2 {
			request.ExternalIDs[pairs[i]] = pairs[i+1]
		}
		return request
	}
	w := parseDesiredPlug(newRequest(), "default", "hv1")
	require.NoError(t, w.err)
	require.Equal(t, "shop.web-1", w.Plug.Name)
	require.Nil(t, parseDesiredPlug(newRequest(), "other", "hv1"), "port of another installation")
	require.Nil(t, parseDesiredPlug(newRequest(translate.KeySpec, ""), "default", "hv1"), "unmanaged port")
	require.Nil(t, parseDesiredPlug(newRequest(translate.KeySpec, `{"metadata":{"name":"web-1","vpc":"shop"},"spec":{"tier":"web"}}`), "default", "hv1"))
	for _, invalid := range []sbdb.Request{
		newRequest(translate.KeySpec, `{"metadata":{"name":"web-1","vpc":"shop"},"spec":{"unknownField":1}}`),
		newRequest(translate.KeySpec, `{"metadata":{"name":"web-1","vpc":"shop"},"spec":{"plug":{"type":"netns","name":".."}}}`),
		newRequest(translate.KeySpec, `{"metadata":{"name":"web-1","vpc":"shop"},"spec":{"plug":{"type":"netns","name":"a/../.."}}}`),
		newRequest(translate.KeyNet, ""), newRequest(translate.KeyNet, `{"mtu":1442}`),
	} {
		w := parseDesiredPlug(invalid, "default", "hv1")
		require.Error(t, w.err, "an invalid spec must not look like a deleted attachment")
		_, err := (&task{want: w}).reconcile(t.Context(), func() {})
		require.ErrorIs(t, err, w.err)
	}
}
