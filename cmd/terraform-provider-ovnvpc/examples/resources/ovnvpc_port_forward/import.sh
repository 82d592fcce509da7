# The ID has the form VPC/NAME.
tofu import ovnvpc_port_forward.https shop/https
