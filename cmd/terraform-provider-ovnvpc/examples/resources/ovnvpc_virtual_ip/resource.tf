resource "ovnvpc_virtual_ip" "web" {
  vpc         = ovnvpc_vpc.shop.name
  name        = "web"
  tier        = "web"
  attachments = [ovnvpc_attachment.web.id]
}
