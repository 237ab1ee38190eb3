// Command release builds what users install: container images, and the files of a release. It needs no Docker. Two builds of one commit
// with one version of Go are equal, bit for bit.
//
//	release images [-version v0.2.0] [-platforms LIST]          write the images to _local/images
//	release demo [-version v0.2.0] [-platforms LIST]            write the demo archives to _local
//	release all -version v0.2.0 [-platforms LIST] [-key FILE]   write a release to _local/release/v0.2.0
//	release push REGISTRY LAYOUT...                             copy the images of OCI layouts to a registry
package main

import (
	"context"
	"crypto"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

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
		return errors.New("the commands are images, demo, all and push")
	}
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	version := flags.String("version", "", "`version` of the binaries, such as v0.2.0. Default: the one in pkg/version")
	platformList := flags.String("platforms", "", "`list` of platforms. Default: "+allPlatforms)
	development := flags.Bool("development", false, "compile images or demo archives with the settings in GOFLAGS, for tests")
	withDemos := flags.Bool("demo", true, "add the demo archives to a release: true or false. They take half of the time")
	keyFile := flags.String("key", "", "`file` with the private key that signs a release: ECDSA or RSA, in PEM, without password")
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
	case "demo":
		s.development = *development
		return writeDemos(ctx, s, onlyLinux(platforms))
	case "images":
		s.development = *development
		_, _, err := writeImages(ctx, s, filepath.Join(root, "_local", "images"), onlyLinux(platforms))
		return err
	case "all":
		if *version == "" {
			return errors.New("the version is missing: make release VERSION=v0.2.0")
		}
		var key crypto.Signer
		if *keyFile == "" {
			fmt.Println("The release will not be signed. To sign it, set SIGN_KEY to the file of a private key.")
		} else if key, err = readKey(*keyFile); err != nil {
			return err
		}
		out, err := writeRelease(ctx, s, key, platforms, *withDemos)
		if err == nil {
			fmt.Println("The release is in", out)
		}
		return err
	}
	return fmt.Errorf("unknown command %q: the commands are images, demo, all and push", args[0])
}
