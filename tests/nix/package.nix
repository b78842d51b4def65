# The arguments that nix/package.nix and nix/image.nix pass to nixpkgs. A file set is a function that says whether it has a path.
# `buildInputs` is a file with the output of tests/packages/build_inputs.py.
{ buildInputs }:
let
  has = set: path: if builtins.isFunction set then set path else set == path || (path != /. && has set (dirOf path));
  describe = path: rec {
    name = baseNameOf path;
    hasExt = extension: builtins.match ".*\\.${extension}" name != null;
  };
  package = import ../../nix/package.nix {
    lib.fileset = {
      fileFilter = keep: directory: path: has directory path && keep (describe path);
      unions = sets: path: builtins.any (set: has set path) sets;
      toSource = source: source.fileset;
    };
    rustPlatform.buildRustPackage = arguments: arguments;
    stdenv = null;
    installShellFiles = null;
  };
  isInSource = name: package.src (../.. + "/${name}");
  missing = builtins.filter (name: !isInSource name) (builtins.fromJSON (builtins.readFile buildInputs));

  image = import ../../nix/image.nix {
    cacert = null;
    dockerTools.buildLayeredImage = arguments: arguments;
    eider = package;
  };

  replacement = builtins.match ".*Cargo.toml --replace-fail '([^']*)' '([^']*)'.*" package.postPatch;
  patched = builtins.replaceStrings [ (builtins.head replacement) ] (builtins.tail replacement) (
    builtins.readFile ../../Cargo.toml
  );
in
{
  "the package's source leaves out tests/" = !isInSource "tests/Cargo.toml";
  "it has every member of its workspace" =
    builtins.all (member: isInSource "${member}/Cargo.toml") (builtins.fromTOML patched).workspace.members;
  "it has every file that the compiler and the build scripts read" =
    missing == [ ] || builtins.trace "missing: ${toString missing}" false;
  "the image has the package's version, and a data directory for its user" =
    image.tag == package.version && builtins.match ".*chown 65532:65532 eider-data.*" image.fakeRootCommands != null;
}
