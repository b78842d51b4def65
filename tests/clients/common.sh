# What the clients' `run` scripts share. `run install` only fetches what the client needs.
set -uo pipefail
CACHE="${EIDER_CLIENTS_CACHE:-$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)/target/clients}"
mkdir -p "$CACHE"
CACHE=$(realpath "$CACHE")

# again COMMAND…: up to three times, for downloads
again() {
    local try
    for try in 1 2 3; do
        timeout 600 "$@" && return 0
        echo "failed (try $try of 3): $*" >&2
        sleep $((try * 5))
    done
    return 1
}

# venv NAME PACKAGE…: a Python environment with these packages, of $VENV_PYTHON or else python3
venv() {
    local dir="$CACHE/$1" python=${VENV_PYTHON:-python3} wanted
    shift
    wanted="$("$python" --version) $*" || return
    if [ "$(cat "$dir/packages" 2>/dev/null)" != "$wanted" ]; then
        rm -rf "$dir"
        "$python" -m venv "$dir" && again "$dir/bin/pip" install -q "$@" &&
            echo "$wanted" >"$dir/packages"
    fi
}

# npm_packages DIRECTORY: installs what ./package.json lists there
npm_packages() {
    cmp -s package.json "$1/installed" && [ -d "$1/node_modules" ] && return
    mkdir -p "$1" && cp package.json "$1/package.json" || return
    (cd "$1" && again npm install --no-audit --no-fund --silent) || { rm -rf "$1"; return 1; }
    cp package.json "$1/installed"
}

# needs COMMAND…: ends here where one is missing
needs() {
    local command
    for command in "$@"; do
        command -v "$command" >/dev/null || { echo "no $command here" >&2; exit 1; }
    done
}
