# shellcheck shell=bash disable=SC2154 # service.nix puts `program` and `credentials` (NAME:FILE each) in front of this text.
# The `eider` command on NixOS: it runs the binary with the service's configuration and secrets.
set -eu
export EIDER_CONFIG=/etc/eider/eider.toml CREDENTIALS_DIRECTORY=/run/credentials/eider.service

# systemd removes the credentials when the service stops. Root can read their files, and lends copies to the service's user.
# The copies are at the usual path, which the configuration may name, in a mount namespace that ends with the command.
if [ "$EUID" = 0 ] && ! systemctl is-active --quiet eider.service; then
    # shellcheck disable=SC2317,SC2329 # The shell in the namespace calls it.
    run_with_credentials() {
        mount --mkdir --types tmpfs --options mode=711 none "$CREDENTIALS_DIRECTORY"
        for credential in "${credentials[@]}"; do
            install --owner=eider --mode=400 "${credential#*:}" "$CREDENTIALS_DIRECTORY/${credential%%:*}"
        done
        exec setpriv --reuid=eider --regid=eider --init-groups "$@"
    }
    definitions=$(declare -p credentials && declare -f run_with_credentials)
    exec unshare --mount "$BASH" -euc "$definitions; run_with_credentials \"\$@\"" eider "$program" "$@"
elif [ "${#credentials[@]}" = 0 ] || [ -r "$CREDENTIALS_DIRECTORY/${credentials[0]%%:*}" ]; then
    exec "$program" "$@"
else
    "$program" "$@" || {
        status=$?
        echo "note: this command could not read services.eider.secrets. If it needs them, run it as root: sudo eider …" >&2
        exit "$status"
    }
fi
