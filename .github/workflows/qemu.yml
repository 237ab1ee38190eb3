# Runs the acceptance test with Talos's own images on virtual machines. GitHub runners have KVM.
name: QEMU
on:
  schedule:
    - cron: "47 3 * * 0"
  workflow_dispatch:
permissions:
  contents: read
env:
  # The machines start with this Talos, and the test upgrades them to the default of init.
  TALOS: v1.14.1
  KUBERNETES: v1.37.0
  STATE: /var/tmp/talos
jobs:
  acceptance:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - name: Build, and serve the images
        run: |
          docker run --detach --network host registry:2
          make build images PLATFORMS=linux/amd64 REGISTRY=localhost:5000/fieldplane
      - name: Install QEMU and talosctl
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends qemu-system-x86 ipxe-qemu ovmf
          version=$(go list -m -f '{{.Version}}' github.com/siderolabs/talos/pkg/machinery)
          release=https://github.com/siderolabs/talos/releases/download/$version
          mkdir -p "$STATE/bin"
          cd "$STATE/bin"
          curl --fail --location --remote-name-all "$release/talosctl-linux-amd64" "$release/sha256sum.txt"
          sha256sum --check --ignore-missing sha256sum.txt
          install talosctl-linux-amd64 talosctl
          # talosctl gives a machine a UUID but no serial number, and discovery ignores such a machine.
          cat >qemu-system-x86_64 <<'END'
          #!/bin/sh
          serial=$(printf '%s\n' "$@" | sed -n 's/^type=1,uuid=\(........\).*/QEMU-\1/p')
          exec /usr/bin/qemu-system-x86_64 "$@" -smbios "type=1,serial=$serial"
          END
          chmod +x qemu-system-x86_64
      # The machines get 10.5.0.2 to 10.5.0.5. As control planes, they are all behind the load balancer at 10.5.0.1. The test chooses
      # their real roles.
      - name: Start four machines in maintenance mode
        run: |
          cd "$STATE"
          sudo env PATH="$STATE/bin:$PATH" talosctl cluster create qemu --state "$STATE/clusters" --presets iso,maintenance \
            --talos-version "$TALOS" --kubernetes-version "$KUBERNETES" --cidr 10.5.0.0/24 \
            --controlplanes 4 --workers 0 --memory-controlplanes 3GiB --disks virtio:30GiB
          for address in 10.5.0.{2..5}; do
            timeout 10m sh -c "until bin/talosctl -n $address get disks --insecure | grep vda; do sleep 5; done"
          done
      - name: Test
        run: |
          cat >"$STATE/registry.yaml" <<'END'
          apiVersion: v1alpha1
          kind: RegistryMirrorConfig
          name: registry.example.com
          endpoints:
            - url: http://10.5.0.1:5000
          skipFallback: true
          END
          flags="-talos-version=$TALOS -kubernetes-version=$KUBERNETES -endpoint=https://10.5.0.1:6443"
          make test-acceptance MACHINES=10.5.0.2,10.5.0.3,10.5.0.4,10.5.0.5 DISK=/dev/vda PATCH="$STATE/registry.yaml" \
            FLAGS="$flags -registry=registry.example.com/fieldplane"
      - name: Show the results
        if: always()
        run: cat _local/acceptance-*/results.md >>"$GITHUB_STEP_SUMMARY"
      - name: Collect the console logs
        if: failure()
        run: sudo find "$STATE/clusters" -name '*.log' -exec install -D -m 644 -t "$STATE/consoles" {} +
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: consoles
          path: ${{ env.STATE }}/consoles
