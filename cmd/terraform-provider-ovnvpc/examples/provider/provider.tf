terraform {
  required_providers {
    ovnvpc = { source = "ovn-vpc/ovnvpc" }
  }
}

provider "ovnvpc" {
  server     = "https://192.0.2.1:8443"
  ca_cert    = "ca.pem"
  token_file = "shop.token"
}
