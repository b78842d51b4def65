apiVersion: v2
name: eider
description: An XMPP server
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.27.0-0"
