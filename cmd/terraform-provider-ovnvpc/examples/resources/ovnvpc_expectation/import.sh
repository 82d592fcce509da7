# The ID has the form VPC/NAME.
tofu import ovnvpc_expectation.https shop/https
