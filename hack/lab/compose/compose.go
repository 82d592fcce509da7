// Package compose connects the demo to the lab defined in docker-compose.yml. It runs ovn-vpc in
// the translator container and controls the hypervisors through "docker exec".
package compose

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

const (
	// hypervisorPrefix is followed by a number in the names of the hypervisor services.
	hypervisorPrefix = "hv"
	// relayCommand connects its standard input and output to a hypervisor's RPC server.
	relayCommand = "lab-node"
)

// Lab is a connection to a running Compose lab. It implements demo.Environment.
type Lab struct {
	dir         string // contains docker-compose.yml
	command     []string
	hypervisors []*node.Client
	containers  map[string]string // IDs by service name
}

// Open connects to the running lab defined by docker-compose.yml in dir. It supports Compose v2 and
// docker-compose 1.29.
func Open(ctx context.Context, dir string) (_ *Lab, err error) {
	l := &Lab{dir: dir, command: []string{"docker-compose"}}
	if exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil {
		l.command = []string{"docker", "compose"}
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf(`connect to container lab: %w (start the lab with "make lab-up")`, err), l.Close())
		}
	}()
	if l.containers, err = l.listContainers(ctx); err != nil {
		return nil, err
	}
	for _, service := range []string{"central", "internet", "translator"} {
		if l.containers[service] == "" {
			return nil, fmt.Errorf("no container found for service %q", service)
		}
	}
	for n := 1; l.containers[fmt.Sprintf("%s%d", hypervisorPrefix, n)] != ""; n++ {
		hv, err := l.dialHypervisor(ctx, fmt.Sprintf("%s%d", hypervisorPrefix, n))
		if err != nil {
			return nil, err
		}
		l.hypervisors = append(l.hypervisors, hv)
	}
	return l, nil
}

// Compose runs a Compose command and returns its standard output. If the command stops a
// hypervisor, that hypervisor's client becomes unusable.
func (l *Lab) Compose(ctx context.Context, args ...string) (string, error) {
	argv := append(append([]string{}, l.command...), args...)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = l.dir
	return runCommand(cmd)
}

// runCommand returns the standard output of cmd. Errors include the standard error output.
func runCommand(cmd *exec.Cmd) (string, error) {
	cmd.WaitDelay = time.Second // children of Compose may hold the pipes
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
	}
	return string(out), err
}

// listContainers returns the container ID of each service. It runs Compose once, because that is slow.
func (l *Lab) listContainers(ctx context.Context) (map[string]string, error) {
	ids, err := l.Compose(ctx, "ps", "-q")
	if err != nil || strings.TrimSpace(ids) == "" {
		return nil, err
	}
	args := []string{"inspect", "--format", `{{index .Config.Labels "com.docker.compose.service"}}={{.Id}}`}
	out, err := runCommand(exec.CommandContext(ctx, "docker", append(args, strings.Fields(ids)...)...))
	containers := map[string]string{}
	for entry := range strings.FieldsSeq(out) {
		service, id, _ := strings.Cut(entry, "=")
		containers[service] = id
	}
	return containers, err
}

// newCommand returns a command that runs a program in the container of a service.
func (l *Lab) newCommand(ctx context.Context, service, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "docker", append([]string{"exec", "-i", l.containers[service], program}, args...)...)
}

// dialHypervisor connects to the RPC server in a hypervisor's container.
func (l *Lab) dialHypervisor(ctx context.Context, name string) (*node.Client, error) {
	var err error
	c := &commandConn{cmd: l.newCommand(ctx, name, relayCommand)}
	c.cmd.Stderr = &c.stderr
	if c.WriteCloser, err = c.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", name, err)
	}
	if c.Reader, err = c.cmd.StdoutPipe(); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", name, err)
	}
	if err := c.cmd.Start(); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", name, err)
	}
	return node.NewClient(name, c), nil
}

// commandConn is a connection over the standard input and output of a command.
type commandConn struct {
	io.Reader
	io.WriteCloser
	cmd    *exec.Cmd
	stderr bytes.Buffer
}

// Close closes the command's standard input and waits for the command to exit.
func (c *commandConn) Close() error {
	err := c.WriteCloser.Close()
	if waitErr := c.cmd.Wait(); waitErr != nil {
		err = errors.Join(err, fmt.Errorf("%s: %w: %s", strings.Join(c.cmd.Args, " "), waitErr, bytes.TrimSpace(c.stderr.Bytes())))
	}
	return err
}

// Close disconnects from the hypervisors. The containers keep running.
func (l *Lab) Close() error {
	var errs []error
	for _, hv := range l.hypervisors {
		errs = append(errs, hv.Close())
	}
	return errors.Join(errs...)
}

// Hypervisors returns the clients for hv1, hv2 and so on.
func (l *Lab) Hypervisors() []*node.Client { return l.hypervisors }

// RunCurl runs curl in the internet container.
func (l *Lab) RunCurl(ctx context.Context, args ...string) (string, error) {
	return runCommand(l.newCommand(ctx, "internet", "curl", args...))
}

// RunCLI runs ovn-vpc in the translator container.
func (l *Lab) RunCLI(ctx context.Context, stdin string, args ...string) (string, error) {
	cmd := l.newCommand(ctx, "translator", "ovn-vpc", args...)
	cmd.Stdin = strings.NewReader(stdin)
	return runCommand(cmd)
}
