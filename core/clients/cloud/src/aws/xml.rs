//! Reads values from the XML responses of AWS.

use aws_smithy_xml::decode::{Document, ScopedDecoder, try_data};

/// Returns the text of the only element with this path. Returns `None` if the document has no
/// such element, or several.
pub fn only(xml: &[u8], path: &str) -> Option<String> {
    let [text] = <[String; 1]>::try_from(texts(xml, path)?).ok()?;
    Some(text)
}

/// Returns the texts of all XML elements with this path, or `None` for another kind of document.
pub fn texts(xml: &[u8], path: &str) -> Option<Vec<String>> {
    let mut document = Document::try_from(xml).ok()?;
    let mut texts = Vec::new();

    let path: Vec<&str> = path.split('/').collect();
    let (name, below) = path.split_first()?;
    let mut root = document.root_element().ok().filter(|root| root.start_el().local() == *name)?;

    collect(&mut root, below, &mut texts)?;
    Some(texts)
}

/// Appends the texts of the elements at `path` below `element`.
fn collect(
    element: &mut ScopedDecoder<'_, '_>,
    path: &[&str],
    texts: &mut Vec<String>,
) -> Option<()> {
    let Some((name, below)) = path.split_first() else {
        texts.push(try_data(element).ok()?.trim().to_owned());
        return Some(());
    };

    while let Some(mut child) = element.next_tag() {
        if child.start_el().local() == *name {
            collect(&mut child, below, texts)?;
        }
    }
    Some(())
}
