data "ovnvpc_expectation" "https" {
  vpc  = "shop"
  name = "https"
}
