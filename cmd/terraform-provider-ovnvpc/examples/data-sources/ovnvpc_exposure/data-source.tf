data "ovnvpc_exposure" "shop" {
  vpc = "shop"
}

output "exposed" {
  value = [for e in data.ovnvpc_exposure.shop.items : "${e.address} ${e.traffic}"]
}
