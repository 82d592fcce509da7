resource "ovnvpc_port_forward" "https" {
  vpc          = ovnvpc_vpc.shop.name
  name         = "https"
  ports        = [8443]
  attachment   = ovnvpc_attachment.web.name
  target_ports = [443]

  # An attachment cannot be replaced while a port forward names it.
  lifecycle {
    replace_triggered_by = [ovnvpc_attachment.web.id]
  }
}
