# Assertions that keep secrets out of the Nix store, which every user of the machine can read.
{
  # The settings, as schema.nix lists them.
  entries,
  secrets,
  # Returns the names in a list of sections, such as "hosts".
  namesIn,
}:
let
  inherit (builtins)
    any
    attrNames
    concatMap
    concatStringsSep
    elem
    elemAt
    filter
    fromJSON
    head
    isAttrs
    isPath
    isString
    match
    storeDir
    ;

  matches = pattern: value: isString value && match pattern value != null;
  isInStore = file: isPath file || file ? outPath || matches "${storeDir}/.*" file;

  inherit (import ./schema.nix) secretKeys sectionSecretKeys;
  credentialsIn = list: concatMap (key: map (name: "${list}.${name}.${key}") (namesIn list)) sectionSecretKeys.${list};
  credentialNames = secretKeys ++ concatMap credentialsIn (attrNames sectionSecretKeys);
  # The credential of an entry in a list contains its name, not its place in the list.
  credentialOf =
    key:
    let
      parts = match "([a-z_.]+)[.]([0-9]+)[.](.+)" key;
      name = elemAt (namesIn (head parts)) (fromJSON (elemAt parts 1));
    in
    if parts == null then key else "${head parts}.${name}.${elemAt parts 2}";

  # The password can follow the user's name, or be a parameter, whose name may be percent-encoded.
  isUrlWithoutPassword =
    dsn:
    matches "postgres(ql)?://.*" dsn
    && !matches "[a-z]+://[^/]*:.*@.*" dsn
    && !matches ".*[?&][^=&]*(password|%[^=&]*)=.*" dsn;
  isPublic =
    { schema, value, ... }:
    matches "aws-secret:.*" value || schema.format or null == "dsn" && isUrlWithoutPassword value;

  secretFiles = filter (
    entry: matches ".*_file" entry.key && elem (credentialOf (head (match "(.*)_file" entry.key))) credentialNames
  ) entries;
  roomSettings = filter (entry: matches "rooms[.][0-9]+[.]settings" entry.key && isAttrs entry.value) entries;
  sectionOf = key: head (match "(.*)[.][^.]+" key);
in
{
  assertions =
    map (entry: {
      assertion = isPublic entry;
      message = "services.eider.settings.${entry.key} would be readable by everyone in the Nix store. Put it into a file, and name that file in services.eider.secrets.\"${credentialOf entry.key}\".";
    }) (filter (entry: entry.schema.writeOnly or false) entries)
    ++ map (entry: {
      assertion = !isInStore entry.value;
      message = "services.eider.settings.${entry.key} must name a file outside of ${storeDir}, which everyone can read. Write its absolute path in quotes.";
    }) secretFiles
    ++ map (entry: {
      assertion = !any (matches ".*roomsecret") (attrNames entry.value);
      message = "services.eider.settings.${entry.key}.roomsecret would be readable by everyone in the Nix store. Put it into a file, and name that file in services.eider.secrets.\"${sectionOf (credentialOf entry.key)}.password\".";
    }) roomSettings
    ++ concatMap (name: [
      {
        assertion = matches "[ -9;-~]*" name;
        message = "services.eider.secrets.\"${name}\" cannot be a credential of systemd, whose names are ASCII without a colon. Set that option with _file in services.eider.settings instead, to a file that the user eider can read.";
      }
      {
        assertion = elem name credentialNames;
        message = "services.eider.secrets.\"${name}\" is none of the secret options: ${concatStringsSep ", " credentialNames}. The entry of a list, such as a hook, must be listed in services.eider.settings.";
      }
      {
        assertion = matches "/.*" secrets.${name} && !isInStore secrets.${name};
        message = "services.eider.secrets.\"${name}\" must be the absolute path of a file outside of ${storeDir}, which everyone can read.";
      }
    ]) (attrNames secrets);
}
