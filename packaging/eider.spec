# build-packages defines `tree` and the `eider_` macros. The files are finished, so rpmbuild must not change them.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
# A format and a compression that RHEL 9 can read, and nothing that depends on the build machine.
%global _rpmfilever 4
%global _binary_payload w%{eider_compression}.zstdio
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global source_date_epoch_from_changelog 0

Name: eider
Version: %{eider_version}
Release: %{eider_revision}
Summary: XMPP server with built-in clustering
License: Apache-2.0
AutoReqProv: no
Requires(pre): /usr/sbin/useradd
Requires(post): /usr/bin/bash, util-linux
Recommends: ca-certificates
Provides: user(eider)
Provides: group(eider)

%description
Eider is an XMPP (Jabber) chat server in one binary. It gets its own
certificates, and stores messages in SQLite or PostgreSQL.

%install
cp -a "%{tree}/." "%{buildroot}"

%pre
getent group eider >/dev/null || groupadd --system eider
getent passwd eider >/dev/null || useradd --system --gid eider --home-dir /var/lib/eider --shell /usr/sbin/nologin eider

%post
# The package does not own the data directory, so that removing the package keeps it.
[ -e /var/lib/eider ] || install -d -m 700 -o eider -g eider /var/lib/eider
# The service is never enabled here: it has no domain yet, and would open ports.
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
    if /usr/libexec/eider/may-restart; then
        systemctl try-restart eider.service || true
    fi
fi

%preun
# $1 is the number of versions that remain installed.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl --quiet disable --now eider.service || true
fi

%postun
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload || true
fi

%files
%dir %attr(750, root, eider) /etc/eider
%config(noreplace) %attr(640, root, eider) /etc/eider/eider.toml
/usr/bin/eider
/usr/lib/systemd/system/eider.service
/usr/libexec/eider
/usr/share/bash-completion/completions/eider
/usr/share/eider
/usr/share/fish/vendor_completions.d/eider.fish
/usr/share/zsh/site-functions/_eider
%license /usr/share/doc/eider
%doc /usr/share/man/man1/*
