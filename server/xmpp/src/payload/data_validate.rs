//! XEP-0122: Data Forms Validation

use crate::element::Element;
use crate::ns;

/// Returns a copy of `element` in which the form field `var`, at any depth, accepts only integers of at least `min`.
pub fn integer(element: &Element, var: &str, min: u32) -> Element {
    let range = Element::new("range", ns::DATA_VALIDATE).with_attr("min", min.to_string());
    with_method(element, var, "xs:integer", &range)
}

/// §3.2.2: marks the list field `var` within `element` as accepting values other than its options.
pub fn open(element: &Element, var: &str) -> Element {
    with_method(
        element,
        var,
        "xs:string",
        &Element::new("open", ns::DATA_VALIDATE),
    )
}

fn with_method(element: &Element, var: &str, datatype: &'static str, method: &Element) -> Element {
    let mut validated = element.clone();
    validated.retain_children(|_| false);
    let is_field = element.is("field", ns::DATA_FORMS) && element.attr("var") == Some(var);
    let validate = is_field.then(|| {
        Element::new("validate", ns::DATA_VALIDATE)
            .with_attr("datatype", datatype)
            .with_child(method.clone())
    });
    let children = element
        .children()
        .map(|child| with_method(child, var, datatype, method));
    validated.with_children(validate).with_children(children)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_field_gets_validation() {
        let read = |validate: &str| {
            Element::parse(format!(
                "<query xmlns='urn:q'><x xmlns='jabber:x:data' type='form'><title>T</title><field var='a'/>\
                 <field var='b'>{validate}<value>1</value></field></x></query>"
            ))
            .expect("test input")
        };
        let validate = "<validate xmlns='http://jabber.org/protocol/xdata-validate' datatype='xs:integer'>\
                        <range min='0'/></validate>";
        assert_eq!(integer(&read(""), "b", 0), read(validate));
    }
}
