# The server's program, and its unit for systemd.
{ lib, rustPlatform }:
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
      ../raft-store
      ../server
      ../tests
    ];
  };
  cargoLock.lockFile = ../Cargo.lock;
  buildType = "dist";
  cargoBuildFlags = [ "--package=eider" ];
  # They start databases and clients: `tests/run`.
  doCheck = false;
  postInstall = ''
    install -D --mode=644 server/src/eider.service $out/lib/systemd/system/eider.service
    substituteInPlace $out/lib/systemd/system/eider.service --replace-fail /usr/bin/eider $out/bin/eider
  '';
  meta = {
    description = "An XMPP server";
    license = lib.licenses.asl20;
    mainProgram = "eider";
    platforms = lib.platforms.linux;
  };
}
