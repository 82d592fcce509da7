data "ovnvpc_verify" "shop" {
  vpc = "shop"
}

output "expectations_hold" {
  value = data.ovnvpc_verify.shop.holds
}
