resource "ovnvpc_floating_ip" "web" {
  vpc        = ovnvpc_vpc.shop.name
  name       = "web"
  attachment = ovnvpc_attachment.web.id
}
