# The container image: the server's binary with its shared libraries, and the public CA certificates.
{
  cacert,
  dockerTools,
  eider,
}:
let
  config = builtins.fromJSON (builtins.readFile ./image.json);
in
dockerTools.buildLayeredImage {
  name = "eider";
  tag = eider.version;
  contents = [
    eider
    cacert
  ];
  # A new volume inherits this owner and mode. The mode lets the container run as another user too.
  fakeRootCommands = ''
    mkdir eider-data
    chown ${config.User} eider-data
    chmod 1777 eider-data
  '';
  inherit config;
}
