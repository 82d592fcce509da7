data "ovnvpc_vpc_offering" "small" {
  name = "small"
}
