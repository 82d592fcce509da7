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

// This example approves a line as a plan prints it. A list of such openings goes into ChangeOptions.
func ExampleParseOpening() {
	opening, err := api.ParseOpening("+ outside -> web tcp 22 from 192.0.2.0/24   by web/rule 10   OUTSIDE")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(opening)
	// Output: outside -> web tcp 22 from 192.0.2.0/24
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
