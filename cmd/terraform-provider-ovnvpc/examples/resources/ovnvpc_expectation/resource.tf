resource "ovnvpc_expectation" "https" {
  vpc     = ovnvpc_vpc.shop.name
  name    = "https"
  from    = "outside"
  to      = ovnvpc_attachment.web.name
  traffic = "tcp/443"
  expect  = "allow"

  # An attachment cannot be replaced while an expectation names it.
  lifecycle {
    replace_triggered_by = [ovnvpc_attachment.web.id]
  }
}
