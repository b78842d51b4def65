# The server's binary, with its systemd unit, shell completions and man pages.
{
  lib,
  stdenv,
  rustPlatform,
  installShellFiles,
  # Shown by `eider --version`. The build cannot ask git, because its source has no `.git`.
  eiderCommit ? "",
}:
let
  workspace = (fromTOML (builtins.readFile ../Cargo.toml)).workspace.package;
in
rustPlatform.buildRustPackage {
  pname = "eider";
  inherit (workspace) version;
  src = lib.fileset.toSource {
    root = ../.;
    fileset = lib.fileset.unions [
      ../Cargo.lock
      ../Cargo.toml
      (lib.fileset.fileFilter (file: !file.hasExt "md") ../raft-store)
      ../server
      # Unit tests include these.
      ../tests/cases
      ../web/chat
      ../web/client
      ../web/converse
    ];
  };
  # The source leaves out the system tests, so that changing them does not rebuild the package.
  postPatch = ''
    substituteInPlace Cargo.toml --replace-fail ', "tests"]' ']'
  '';
  cargoLock.lockFile = ../Cargo.lock;
  buildType = "dist";
  cargoBuildFlags = [ "--package=eider" ];
  nativeBuildInputs = [ installShellFiles ];
  env.EIDER_COMMIT = eiderCommit;
  # The tests start databases and clients; run them with `tests/run`.
  doCheck = false;
  postInstall = ''
    install -D --mode=644 server/cli/src/eider.service $out/lib/systemd/system/eider.service
    substituteInPlace $out/lib/systemd/system/eider.service --replace-fail /usr/bin/eider $out/bin/eider
  ''
  # The binary generates these itself, so a cross build has to go without them.
  + lib.optionalString (stdenv.buildPlatform.canExecute stdenv.hostPlatform) ''
    for shell in bash fish zsh; do
      $out/bin/eider completions $shell > eider.$shell
    done
    installShellCompletion eider.{bash,fish,zsh}
    $out/bin/eider man man-pages
    installManPage man-pages/*.1
  '';
  meta = {
    description = "An XMPP server";
    license = lib.licenses.asl20;
    mainProgram = "eider";
    platforms = lib.platforms.linux;
  };
}
