//! Tests of the policy formatter.

use super::{arrange, format};

fn check(text: &str, expected: &str) {
    assert_eq!(arrange(text).unwrap(), expected, "{text}");
    assert_eq!(arrange(expected).unwrap(), expected, "a second time");
}

#[test]
fn blocks_and_lists_are_formatted() {
    let usual = "path \"a\" {\n  capabilities = [\"read\", \"list\"]\n}\n";
    check(usual, usual);
    check("path \"a\" {capabilities=[\"read\",\"list\"]}", usual);
    check("path   \"a\"{\n\n\ncapabilities =   [ \"read\" , \"list\", ]\n\n}", usual);
    check("", "");
    check("path \"a\" {\n}\n", "path \"a\" {\n}\n");
    check(
        "path \"a\" { capabilities = [\n\"read\",\n\"list\"\n] }",
        "path \"a\" {\n  capabilities = [\n    \"read\",\n    \"list\"\n  ]\n}\n",
    );
    check(
        "path \"a\" { allowed_parameters = { \"b\" = [] } }",
        "path \"a\" {\n  allowed_parameters = {\n    \"b\" = []\n  }\n}\n",
    );
}

#[test]
fn comments_and_empty_lines_are_kept() {
    check("a = [\n1, # one\n2\n]", "a = [\n  1, # one\n  2\n]\n");
    check("a {\n} # x\n\nb {\n}\n", "a {\n} # x\n\nb {\n}\n");
    check("a = { b = [], c = {} }", "a = {\n  b = [],\n  c = {\n  }\n}\n");
    check("# one\n\n\n\n# two\n", "# one\n\n# two\n");
    check("a = 1 # why\nb = 2", "a = 1 # why\nb = 2\n");
    check("a = [ # why\n1 ]", "a = [\n  # why\n  1\n]\n");
    check("/* x\n y */\na = 1", "/* x\n y */\na = 1\n");
    check("a = \"x # { y\"", "a = \"x # { y\"\n");
    check("a = <<-EOT\n  x\n EOT\nb = 1", "a = <<-EOT\n  x\n EOT\nb = 1\n");
}

#[test]
fn valid_policies_keep_their_meaning() {
    for text in [
        "{\"path\": {\"a\": {\"policy\": \"read\"}}}",
        "cGF0aCAiYyIgeyBwb2xp\r\nY3kgPSAicmVhZCIgfQ==\n",
        "path \"a/${ b(\"c\")  }\" {\n  policy = \"read\"\n}\n",
        "path \"a\" {\n  comment = <<EOT\n  EOT\n  b  =  [\nEOT\n}\n",
        "\n",
    ] {
        assert_eq!(format(text).as_deref(), Ok(text));
    }

    let formatted = format("path a/* b */{\r\npolicy=\"read\"// c\r\n}\r\n").unwrap();
    assert_eq!(formatted, "path a /* b */\n{\n  policy = \"read\" // c\n}\n");
}

#[test]
fn policies_that_the_server_rejects_are_rejected() {
    for (text, cause) in [
        ("", "the file is empty"),
        ("path \"a\" {", "At 1:"),
        ("path \"a\" { capabilities = [\"read\" \"list\"] }", "At 1:35"),
        ("path \"a\" { capabilities = [\u{201c}read\u{201d}] }", "U+201C"),
        ("path \"a\" { capabilities = [\"raed\"] }", "raed"),
        ("path \"a\" { capabilites = [\"read\"] }", "capabilites"),
        ("path \"a\" { policy = \"deny\" policy = \"read\" }", "already set"),
        ("{\"paht\": {}}", "paht"),
    ] {
        let error = format(text).unwrap_err();
        assert!(error.starts_with("failed to parse policy: ") && error.contains(cause), "{error}");
    }
}
