// Command terraform-provider-ovnvpc is the OpenTofu provider for ovn-vpc. OpenTofu starts it.
package main

import (
	"context"
	"log"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"github.com/ovn-vpc/ovn-vpc/cmd/terraform-provider-ovnvpc/provider"
)

// version is that of ovn-vpc at the same commit. The Makefile sets it with the linker's -X.
var version = "unknown"

func main() {
	options := providerserver.ServeOpts{Address: "registry.opentofu.org/ovn-vpc/ovnvpc"}
	if err := providerserver.Serve(context.Background(), provider.New(version), options); err != nil {
		log.Fatal(err)
	}
}
