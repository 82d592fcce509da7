resource "ovnvpc_vpc_offering" "small" {
  name = "small"

  limits {
    tiers       = 2
    attachments = 10
  }
}
