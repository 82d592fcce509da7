data "ovnvpc_vpc" "shop" {
  name = "shop"
}
