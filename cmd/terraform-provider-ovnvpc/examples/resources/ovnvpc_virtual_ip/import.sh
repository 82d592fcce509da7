# The ID has the form VPC/NAME.
tofu import ovnvpc_virtual_ip.web shop/web
