name: Set up Debian
description: >
  Install "sudo in-debian COMMAND". GitHub's runners have Ubuntu, but the tests download Debian's releases of Docker,
  and build their images from Debian's packages.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
        generate-run-shell: false
        post-cleanup: none
    - name: Prepare the runner
      shell: bash
      run: |
        # The tests start their own Docker, which creates its own bridge.
        sudo systemctl stop docker.socket docker.service containerd.service
        sudo ip link delete docker0 || true
        sudo iptables --policy FORWARD ACCEPT
        # Debian has no such restriction.
        sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
        # A node evicts pods if the disk is nearly full.
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    - name: Create the root file system
      shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install --yes --no-install-recommends mmdebstrap debian-archive-keyring
        sudo install "$GITHUB_ACTION_PATH/in-debian" "$(command -v micromamba)" /usr/local/bin/
        sudo in-debian --create
        sudo in-debian apt-get update
