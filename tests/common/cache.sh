# shellcheck shell=bash
# The cache outside the clone, which holds downloaded tools and CI's compiled dependencies. It can be deleted at any time.

CACHE=${EIDER_TESTS_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/eider-tests}
TOOLS=$CACHE/tools
# The first directories replace programs of the machine. The cache has a Go, a JDK or a Maven only if the machine's is too
# old. Debian leaves /usr/sbin out of an ordinary user's path.
PATH=$TOOLS/python/bin:$TOOLS/bin:$TOOLS/go/bin:$TOOLS/openjdk/lib/jvm/bin:$TOOLS/maven/bin:$PATH
export PATH=$PATH:$TOOLS/cargo-nextest/bin:$TOOLS/cargo-deny/bin:/usr/sbin:/sbin

# Points target/tools and target/clients, where the tests look for their programs, at the cache.
link_cache() {
    local name
    mkdir -p target/ "$CACHE"/{tools/bin,clients,locks} || return 1
    for name in tools clients; do
        [ "target/$name" -ef "$CACHE/$name" ] || { rm -rf "target/$name" && ln -s "$CACHE/$name" "target/$name"; } || return 1
    done
}
