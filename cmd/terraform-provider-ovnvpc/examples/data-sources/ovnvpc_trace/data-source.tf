data "ovnvpc_trace" "https" {
  vpc     = "shop"
  from    = "web-1"
  to      = "web-2"
  traffic = "tcp/443"
}
