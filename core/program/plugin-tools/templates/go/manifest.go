package main

// The server reads the manifest before it loads the plugin. The arguments are members of a JSON object.

/*
#include "sdk/manifest.h"

SR_GO_MANIFEST(
  "name": "{{name}}",
  "version": "0.1.0",
  "kinds": [{{kinds}}],
  "license": "Apache-2.0",
  "description": "A plugin for Strongroom.",
  "strongroom:declaration": {
    "settings": []
  }
)
*/
import "C"
