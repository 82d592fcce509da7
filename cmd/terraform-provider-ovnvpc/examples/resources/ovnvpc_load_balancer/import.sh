# The ID has the form VPC/NAME.
tofu import ovnvpc_load_balancer.www shop/www
