data "ovnvpc_peering" "billing" {
  vpc  = "shop"
  name = "billing"
}
