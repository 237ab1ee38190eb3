// Command release builds the container images, and the manifests and the Helm chart that contain their digests. That needs only Go.
// For a release, it then runs GoReleaser and cosign. Two unsigned builds of one commit with one Go version are equal, bit for bit.
//
//	release images [-version v0.2.0] [-platforms LIST]         write the images to _local/images
//	release demo [-version v0.2.0] [-platforms LIST]           write the demo archives to _local/stage/release
//	release all -version v0.2.0 [-platforms LIST] [-key KEY]   write a release to _local/release/v0.2.0
//	release notices [-version v0.2.0] BINARY DIRECTORY         write a binary's licenses and SBOM to a directory
//	release push REGISTRY LAYOUT...                            copy the images of OCI layouts to a registry
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

const usage = "the commands are images, demo, all, notices and push"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	version := flags.String("version", "", "`version` of the binaries, such as v0.2.0. Default: the one in pkg/version")
	platformList := flags.String("platforms", "", "`list` of platforms. Default: "+allPlatforms)
	development := flags.Bool("development", false, "compile images or demo archives with the settings in GOFLAGS, for tests")
	withDemos := flags.Bool("demo", true, "add the demo archives to a release: true or false. They take half of the time")
	key := flags.String("key", "", "cosign `key` that signs a release: a file, env://VARIABLE or a KMS URI")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if args[0] == "push" {
		if flags.NArg() < 2 {
			return errors.New("push needs a registry, such as registry.example.com/fieldplane, and an OCI layout")
		}
		return push(flags.Arg(0), []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)},
			flags.Args()[1:]...)
	}

	platforms, err := parsePlatforms(*platformList)
	if err != nil {
		return err
	}
	root, err := output(ctx, ".", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	s, err := readSource(ctx, root, *version)
	if err != nil {
		return err
	}
	switch args[0] {
	case "images":
		s.development = *development
		_, _, err := writeImages(ctx, s, onlyLinux(platforms))
		return err
	case "demo":
		s.development = *development
		if err := clearStage(s); err != nil {
			return err
		}
		return goreleaser(ctx, s, demoConfig, "", platforms)
	case "notices":
		b, err := describe(ctx, s, flags.Arg(0))
		if err != nil {
			return err
		}
		return writeFiles(flags.Arg(1), b.notices("")...)
	case "all":
		if *version == "" {
			return errors.New("the version is missing: make release VERSION=v0.2.0")
		}
		out := filepath.Join(root, "_local", "release", s.version)
		if err := writeRelease(ctx, s, *key, platforms, *withDemos, out); err != nil {
			return err
		}
		fmt.Println("The release is in", out)
		return nil
	}
	return fmt.Errorf("unknown command %q: %s", args[0], usage)
}
