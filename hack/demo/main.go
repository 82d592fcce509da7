// Command demo runs the scenarios of hack/lab/demo. It must be run from the repository root.
//
// By default, it uses bin/ovn-vpc and a temporary lab of three hypervisors in network namespaces,
// which requires root. With -compose, it uses the running container lab and leaves it running.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/compose"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/demo"
)

func main() {
	useCompose := flag.Bool("compose", false, "use the running lab of docker-compose.yml")
	setUpOnly := flag.Bool("guests", false, "with -compose: only create the VPCs and wait for the guests")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	run := runInNamespaces
	if *useCompose {
		run = func(ctx context.Context) error { return runInContainers(ctx, *setUpOnly) }
	}
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		stop()
		os.Exit(1)
	}
}

func runInNamespaces(ctx context.Context) (err error) {
	if os.Geteuid() != 0 {
		return errors.New(`network namespaces require root; use "make demo", which calls sudo, or "make lab-up" (Docker)`)
	}
	fmt.Println("== Start OVN with three hypervisors (network namespaces connected by VXLAN)")
	l, err := lab.Up(ctx, demo.LabOptions())
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, l.Down(context.WithoutCancel(ctx)))
		if err == nil {
			fmt.Println("\nDemo complete. All of its namespaces, processes and databases were removed.")
			fmt.Println("To build a VPC yourself, see docs/tutorial.md.")
		}
	}()
	program, err := filepath.Abs("bin/ovn-vpc")
	if err != nil {
		return fmt.Errorf("find ovn-vpc: %w", err)
	}
	env, err := demo.NewNamespaceEnvironment(ctx, l, program, ".")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, env.Close()) }()
	_, err = demo.Run(ctx, env, os.Stdout)
	return err
}

func runInContainers(ctx context.Context, setUpOnly bool) (err error) {
	env, err := compose.Open(ctx, ".")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, env.Close()) }()
	if setUpOnly {
		return demo.SetUp(ctx, env, os.Stdout)
	}
	_, err = demo.Run(ctx, env, os.Stdout)
	return err
}
