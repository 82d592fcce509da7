package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// completionTimeout limits how long shell completion waits for the backend.
const completionTimeout = 2 * time.Second

// registerCompletion sets the completion function of a flag. It panics if the flag is not defined.
func registerCompletion(cmd *cobra.Command, flag string, fn cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, fn); err != nil {
		panic(fmt.Sprintf("flag --%s of %s: %v", flag, cmd.Name(), err))
	}
}

// listObjects returns a kind's resources for shell completion. It discards errors and warnings, which
// would garble the shell's prompt.
func (a *app) listObjects(cmd *cobra.Command, kind model.Kind, vpc string) []api.Object {
	ctx := cmd.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, min(completionTimeout, a.flags.timeout))
	defer cancel()

	if err := a.resolveConnection(roleClient); err != nil {
		return nil
	}
	b, err := a.openBackend(ctx, northboundOnly)
	if err != nil {
		return nil
	}
	defer b.Close()

	a.printer.Err = io.Discard
	objects, err := b.Get(ctx, api.Filter{Kind: kind, VPC: vpc})
	if err != nil {
		return nil
	}
	return objects
}

// listNames is like listObjects, but returns the distinct names in sorted order.
func (a *app) listNames(cmd *cobra.Command, kind model.Kind, vpc string) []string {
	var names []string
	for _, o := range a.listObjects(cmd, kind, vpc) {
		names = append(names, diag.Escape(o.Resource.Metadata.Name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// completeFirstArgs restricts a completion function to the first n arguments.
func completeFirstArgs(n int, complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= n {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(cmd, args, prefix)
	}
}

func (a *app) completeVPCs(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.listNames(cmd, model.KindVPC, ""), cobra.ShellCompDirectiveNoFileComp
}

// completeKindsAndNames completes the arguments of parseFilters.
func (a *app) completeKindsAndNames(kinds []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		vpc, _ := cmd.Flags().GetString("vpc") // without the flag, all VPCs are searched
		listNames := func(word, prefix string) []string {
			if kind, ok := model.ParseKind(word); ok {
				return a.completeName(cmd, kind, vpc, prefix)
			}
			return nil
		}

		var words []string
		switch word, rest, hasSlash := strings.Cut(prefix, "/"); {
		case len(args) > 0 && !strings.Contains(args[0], "/"): // get tier we<TAB>
			words = listNames(args[0], prefix)
		case hasSlash: // get tier/we<TAB>
			words = prependToEach(word+"/", listNames(word, rest))
		default: // get ti<TAB>, or get acl,ti<TAB>
			earlierKinds := prefix[:strings.LastIndex(prefix, ",")+1]
			words = prependToEach(earlierKinds, kinds)
		}

		isTyped := func(word string) bool { return len(args) > 0 && slices.Contains(args[1:], word) }
		return slices.DeleteFunc(words, isTyped), cobra.ShellCompDirectiveNoFileComp
	}
}

func prependToEach(prefix string, words []string) []string {
	prefixed := make([]string, len(words))
	for i, word := range words {
		prefixed[i] = prefix + word
	}
	return prefixed
}

// completeName completes NAME, or VPC/NAME if the prefix contains a slash.
func (a *app) completeName(cmd *cobra.Command, kind model.Kind, vpc, prefix string) []string {
	scope, _, ok := strings.Cut(prefix, "/")
	if !ok {
		return a.listNames(cmd, kind, vpc)
	}
	return prependToEach(scope+"/", a.listNames(cmd, kind, scope))
}

func (a *app) completeEndpoints(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	vpc, err := cmd.Flags().GetString("vpc")
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	names := append(a.listNames(cmd, model.KindAttachment, vpc), a.listNames(cmd, model.KindTier, vpc)...)
	return append(names, "outside"), cobra.ShellCompDirectiveNoFileComp
}
