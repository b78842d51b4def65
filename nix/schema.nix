# Reads settings with the help of the server's JSON Schema, which `eider config schema` prints.
let
  inherit (builtins)
    attrNames
    concatLists
    concatMap
    concatStringsSep
    elemAt
    fromJSON
    genList
    head
    isAttrs
    isList
    length
    match
    readFile
    ;

  root = fromJSON (readFile ../server/options.schema.json);

  walk =
    path: schema: value:
    let
      # TOML reads "a.b" as the key b in the section a.
      field =
        name:
        let
          dotted = match "([^.]+)[.](.+)" name;
          key = if dotted == null then name else head dotted;
          property = schema.properties.${key} or null;
        in
        walk (path ++ [ key ]) property (
          if dotted == null then value.${name} else { ${elemAt dotted 1} = value.${name}; }
        );
      item = index: walk (path ++ [ (toString index) ]) schema.items (elemAt value index);
      self = {
        key = concatStringsSep "." path;
        inherit schema value;
      };
    in
    if value == null then
      [ ]
    else if isAttrs value && schema ? properties then
      concatMap field (attrNames value)
    else if isList value && schema ? items.properties then
      [ self ] ++ concatLists (genList item (length value))
    else
      [ self ];

  secretsBelow =
    prefix: schema:
    concatMap (
      name:
      let
        property = schema.properties.${name};
      in
      if property.writeOnly or false then [ (prefix + name) ] else secretsBelow "${prefix}${name}." property
    ) (attrNames schema.properties or { });

  listsBelow =
    prefix: schema:
    concatMap (
      name:
      let
        property = schema.properties.${name};
        list = {
          name = prefix + name;
          value = secretsBelow "" property.items;
        };
      in
      if property ? items then [ list ] else listsBelow "${prefix}${name}." property
    ) (attrNames schema.properties or { });
in
{
  # Every option and list of sections that the settings contain, as { key, schema, value }. Keys look like `hosts.0.name`.
  # The schema of an unknown key is null.
  entries = walk [ ] root;
  # The keys of the secret options, except those in lists of sections.
  secretKeys = secretsBelow "" root;
  # For each list of sections, the keys of the secret options in one section.
  sectionSecretKeys = builtins.listToAttrs (listsBelow "" root);
  sectionDefault = section: name: root.properties.${section}.properties.${name}.default;
  defaultPort = kind: root.properties.listeners.properties.${kind}.items.properties.port.default;
}
