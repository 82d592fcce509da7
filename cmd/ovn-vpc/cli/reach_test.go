package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestReachRefusesAResultThatIsTooLarge(t *testing.T) {
	testflag.FullOnly(t)
	const document = "---\n{apiVersion: ovn-vpc/v1, kind: %s, metadata: {name: %s}, spec: {%s}}\n"
	specs := fmt.Sprintf(document, "VPC", "v", "cidrs: [10.0.0.0/16]") + fmt.Sprintf(document, "Tier", "t, vpc: v", "cidrs: [10.0.0.0/20]")
	for i := range 300 {
		specs += fmt.Sprintf(document, "Attachment", fmt.Sprintf("vm-%d, vpc: v", i), "tier: t")
	}
	args := []string{"reach", "-f", "-", "--by", "attachment", "-o", "json", "--timeout", "10m"}

	var out strings.Builder
	require.Equal(t, exitInvalid, run(args, strings.NewReader(specs), &out, io.Discard))
	require.Contains(t, out.String(), "the result is too large: the limit is 64 MiB")

	require.Equal(t, exitOK, run(append(args, "--to", "vm-0"), strings.NewReader(specs), io.Discard, io.Discard))
}
