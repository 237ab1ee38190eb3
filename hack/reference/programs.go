package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	cliflag "k8s.io/component-base/cli/flag"

	server "github.com/fieldplane/fieldplane/cmd/fieldplane-apiserver/app"
	console "github.com/fieldplane/fieldplane/cmd/fieldplane-console/app"
	probe "github.com/fieldplane/fieldplane/cmd/io-probe/app"
	runtime "github.com/fieldplane/fieldplane/cmd/unit-runtime/app"
	"github.com/fieldplane/fieldplane/pkg/apiserver"
	plugin "github.com/fieldplane/fieldplane/pkg/cli"
)

const width = 130

func writeCLI(out *bytes.Buffer) error {
	return writeHelp(out, nil)
}

// writeHelp writes what the plugin prints for a command, then its subcommands.
func writeHelp(out *bytes.Buffer, command []string) error {
	var help bytes.Buffer
	streams := genericiooptions.IOStreams{In: strings.NewReader(""), Out: &help, ErrOut: io.Discard}
	if code := plugin.Run(streams, append(command, "--help")); code != 0 {
		return fmt.Errorf("%s --help: exit code %d", command, code)
	}
	if len(command) > 0 {
		fmt.Fprintf(out, "\n## %s\n", strings.Join(command, " "))
	}
	fmt.Fprintf(out, "\n```text\n%s\n```\n", strings.TrimSpace(help.String()))
	for _, group := range strings.Split(help.String(), " Commands:\n")[1:] {
		list, _, _ := strings.Cut(group, "\n\n")
		for line := range strings.Lines(list) {
			// A deeper indent continues a description.
			if name := strings.Fields(line)[0]; !strings.HasPrefix(line, "   ") {
				if err := writeHelp(out, append(command[:len(command):len(command)], name)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func writeFlags(out *bytes.Buffer) error {
	components, err := apiserver.NewComponentGlobals()
	if err != nil {
		return err
	}
	out.WriteString("\n## fieldplane-apiserver\n\n```text\n")
	var sections bytes.Buffer
	cliflag.PrintSections(&sections, server.NewOptions(components).Flags(), width)
	out.WriteString(strings.TrimSpace(sections.String()) + "\n```\n")
	fmt.Fprintf(out, "\n## fieldplane-console\n\nThe chart sets these flags: see [Share the console](../howto/share-the-console.md).\n"+
		"\n```text\n%s\n```\n", strings.TrimRight(console.NewCommand().Flags().FlagUsagesWrapped(width), "\n"))
	for _, program := range []*cobra.Command{probe.NewCommand(), runtime.NewCommand()} {
		fmt.Fprintf(out, "\n## %s\n\nThe server starts this binary and sets its flags.\n\n```text\n%s\n```\n",
			program.Name(), strings.TrimRight(program.Flags().FlagUsagesWrapped(width), "\n"))
	}
	return nil
}
