data "ovnvpc_attachment" "web" {
  vpc  = "shop"
  name = "web-1"
}
