# The ID has the form VPC/NAME.
tofu import ovnvpc_floating_ip.web shop/web
