name: Run checks
description: Installs the toolchains, restores the cached dependencies, and runs .ci/run or a job of ci/nightly.
inputs:
  command:
    description: The script and its arguments.
    required: true
  cache:
    description: The name of the caches. Jobs that build different things need different names.
    required: true

runs:
  using: composite
  steps:
    - id: python
      uses: actions/setup-python@v7
      with: { python-version-file: .python-version }
    # The runner's image includes Maven.
    - uses: actions/setup-java@v6
      with: { distribution: temurin, java-version: "25" }
    - uses: actions/setup-go@v7
      with: { go-version-file: ci/suites/fixtures/apps/go/go.mod, go-version-file-latest-patch: true, cache: false }
    - uses: actions/setup-node@v7
      with: { node-version: "26" }
    - uses: mamba-org/setup-micromamba@v3
      with: { init-shell: none }
    - name: Install GCC 16, with the system's headers and libraries
      run: |
        gcc=$RUNNER_TEMP/gcc
        micromamba create --quiet --yes --prefix "$gcc" --override-channels --channel conda-forge gcc_impl_linux-64=16
        # This file adds an rpath, with which a static program crashes.
        rm "$gcc"/lib/gcc/*/*/specs
        mkdir "$gcc/path"
        cat > "$gcc/path/gcc" << END
        #!/bin/sh
        exec $gcc/bin/x86_64-conda-linux-gnu-gcc --sysroot=/ -B/usr/lib/x86_64-linux-gnu \
            -idirafter /usr/include/x86_64-linux-gnu "\$@"
        END
        chmod +x "$gcc/path/gcc"
        ln -s gcc "$gcc/path/cc"
        echo "$gcc/path" >> "$GITHUB_PATH"
      shell: bash
    - run: rustup toolchain install
      shell: bash
    # Only 14 GB are sure to be free.
    - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      shell: bash

    - name: Cache the compiled dependencies
      uses: Swatinem/rust-cache@v2
      with:
        shared-key: ${{ inputs.cache }}-${{ hashFiles('ci/lib/cargo.sh') }}
        cache-on-failure: true
    # Caches are saved in reverse order. This one must be saved first, because rust-cache prunes `target`.
    - name: Cache the tools and client libraries
      uses: actions/cache@v6
      with:
        path: |
          target/conda
          target/maven
          target/venv
          ~/.npm
          ~/go/pkg/mod
        key: >-
          tools-${{ inputs.cache }}-${{ steps.python.outputs.python-version }}-${{
          hashFiles('ci/lib/need', 'ci/**/requirements.txt', 'ci/**/*.xml', 'ci/**/go.sum', 'ci/**/package*.json') }}

    # As root, because the tests create networks, file systems and containers.
    - run: sudo env "PATH=$PATH" "HOME=$HOME" "JAVA_HOME=$JAVA_HOME" ${{ inputs.command }}
      shell: bash
    - name: Return the files of root to the user who saves the caches
      if: always()
      run: sudo chown --recursive --from root "$USER" "$HOME"
      shell: bash
