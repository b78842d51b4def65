# shellcheck shell=bash disable=SC2034 # The scripts that source this file use its variables.
# What web/bundle/build and web/watch share. They source it in the repository's root.

PACKAGES=$PWD/target/tools/web-bundle
ESBUILD=$PACKAGES/node_modules/.bin/esbuild

# The paths are relative to web/. Without --tsconfig-raw, esbuild would obey a tsconfig.json in any directory above.
PAGE_OPTIONS=(
    chat/main.js chat/main.css --bundle --format=esm --splitting '--chunk-names=[name]-[hash]' --external:icon.svg
    '--target=es2022,safari15.4' --charset=utf8 '--tsconfig-raw={}'
)
