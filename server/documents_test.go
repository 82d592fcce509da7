package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

func TestPruneRejectsBodyWithoutDocuments(t *testing.T) {
	f := newFixture(t, sandbox.Options{NoNorthd: true})
	f.createShop()

	for _, path := range []string{"/v1/plan", "/v1/apply"} {
		f.request("POST", path+"?prune=true", "# generated\n", "Content-Type", "application/yaml").requireProblem(422, "invalid")
		f.request("POST", path, "# generated\n", "Content-Type", "application/yaml").requireStatus(200)
		f.request("POST", path+"?prune=true", `{"items": []}`).requireStatus(200)
	}
	require.Equal(t, []string{"web"}, f.request("GET", "/v1/vpcs/shop/tiers", "").itemNames())
}
