package api_test

import (
	"errors"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func ExampleParseEndpoint() {
	for _, text := range []string{"tier/web", "web-1", "outside", "vpc/shop"} {
		e, err := api.ParseEndpoint(text)
		if err != nil {
			fmt.Println(err)
			continue
		}
		fmt.Printf("kind=%q name=%q\n", e.Kind, e.Name)
	}
	// Output:
	// kind="tier" name="web"
	// kind="" name="web-1"
	// kind="outside" name=""
	// invalid endpoint "vpc/shop": must be NAME, tier/NAME, TIER[GROUPS], attachment/NAME, group/NAME, peer/VPC, an IP address or outside
}

// This example finds the traffic that a plan opens without approval.
func ExampleDifference_Uncovered() {
	// A Difference normally comes from VPCPlan.Reach.
	diff := &api.Difference{Opens: []api.ReachChange{{
		FromEndpoint: api.Endpoint{Kind: api.EndpointTier, Name: "app"},
		ToEndpoint:   api.Endpoint{Kind: api.EndpointTier, Name: "db"},
		Traffic:      "tcp 22, 5432",
	}}}
	approved, err := api.ParseOpening("app -> db tcp 5432")
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, change := range diff.Uncovered([]api.Opening{approved}) {
		fmt.Println(change.Summary())
	}
	// Output: app -> db tcp 22
}

func ExampleFilter_Matches() {
	web := api.Object{Resource: &model.Resource{
		Kind:     model.KindTier,
		Metadata: model.Metadata{VPC: "shop", Name: "web", Labels: map[string]string{"env": "prod"}},
		Spec:     &model.TierSpec{},
	}}
	fmt.Println(api.Filter{VPC: "shop", Selector: api.Selector{{Key: "env", Values: []string{"prod"}}}}.Matches(web))
	fmt.Println(api.Filter{Kind: model.KindAttachment}.Matches(web))
	// Output:
	// true
	// false
}

func ExampleNotFoundError() {
	err := fmt.Errorf("attaching web-1: %w", &api.NotFoundError{ID: model.ID{Kind: model.KindTier, VPC: "shop", Name: "web"}})
	if notFound, ok := errors.AsType[*api.NotFoundError](err); ok {
		fmt.Println("missing:", notFound.ID)
	}
	// Output: missing: Tier shop/web
}
