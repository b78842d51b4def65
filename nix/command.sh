# shellcheck shell=bash disable=SC2154 # service.nix puts `program` and `credentials` (NAME:FILE each) in front of this text.
# The `eider` command on NixOS: it runs the binary with the service's configuration and secrets.
set -eu
export EIDER_CONFIG=/etc/eider/eider.toml CREDENTIALS_DIRECTORY=/run/credentials/eider.service

# systemd removes the credentials when the service stops. Root can read their files, and lends copies to the service's user.
if [ "$EUID" = 0 ] && ! systemctl is-active --quiet eider.service; then
    CREDENTIALS_DIRECTORY=$(mktemp --directory /run/eider-credentials.XXXXXX)
    trap 'rm -r "$CREDENTIALS_DIRECTORY"' EXIT
    for credential in "${credentials[@]}"; do
        install --owner=eider --mode=400 "${credential#*:}" "$CREDENTIALS_DIRECTORY/${credential%%:*}"
    done
    chmod 711 "$CREDENTIALS_DIRECTORY"
    setpriv --reuid=eider --regid=eider --init-groups "$program" "$@"
elif [ "${#credentials[@]}" = 0 ] || [ -r "$CREDENTIALS_DIRECTORY/${credentials[0]%%:*}" ]; then
    exec "$program" "$@"
else
    "$program" "$@" || {
        status=$?
        echo "note: this command could not read services.eider.secrets. If it needs them, run it as root: sudo eider …" >&2
        exit "$status"
    }
fi
