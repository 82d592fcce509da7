resource "ovnvpc_attachment" "web" {
  vpc  = ovnvpc_vpc.shop.name
  name = "web-1"
  tier = "web"
}
