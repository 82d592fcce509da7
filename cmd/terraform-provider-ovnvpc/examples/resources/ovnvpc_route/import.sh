# The ID has the form VPC/NAME.
tofu import ovnvpc_route.office shop/office
