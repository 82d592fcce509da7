variable "tiers" {
  default = { web = "10.20.1.0/24", db = "10.20.2.0/24" }
}

resource "ovnvpc_vpc" "lab" {
  name  = "lab"
  cidrs = ["10.20.0.0/16"]

  dynamic "tier" {
    for_each = var.tiers
    labels   = [provider::ovnvpc::label(tier.key)]
    content {
      cidrs = [tier.value]
    }
  }
}
