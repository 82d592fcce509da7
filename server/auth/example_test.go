package auth_test

import (
	"crypto/rand"
	"fmt"
	"log"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// Issue a token for a tenant. The tenant gets the token; the token file stores only its hash.
func ExampleNewToken() {
	token, credential, err := auth.NewToken(rand.Reader)
	if err != nil {
		log.Fatal(err)
	}
	grant := auth.Grant{
		Principal:  auth.Principal{Name: "alice", Role: auth.Editor, VPCs: []string{"shop-*"}},
		Credential: credential,
	}
	if err := grant.Check(); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("token: %.4s...\n", token)
	fmt.Printf("token file line: %.20s...\n", grant)
	// Output:
	// token: ovt_...
	// token file line: alice editor shop-* ...
}

// Audit a token file for the principals that can change a VPC.
func ExampleParseGrants() {
	grants, err := auth.ParseGrants("tokens", []byte(`
monitoring viewer   *      cert:CN=prometheus
scheduler  operator shop-* cert:CN=scheduler
`))
	if err != nil {
		log.Fatal(err)
	}
	for _, g := range grants {
		fmt.Println(g.Name, g.HasRole(auth.Editor, "shop-eu"))
	}
	// Output:
	// monitoring false
	// scheduler true
}
