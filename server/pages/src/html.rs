//! Builds HTML from literal templates, in which every inserted text is escaped.

use std::borrow::Cow;

/// Markup that is safe to send. Build it with [`html!`].
#[derive(Debug, Default, Clone)]
pub struct Html(pub(crate) String);

/// A value that can be inserted into a template, as element content or inside a quoted attribute.
pub trait Content {
    fn markup(&self) -> Cow<'_, str>;
}

impl Content for Html {
    fn markup(&self) -> Cow<'_, str> {
        Cow::Borrowed(&self.0)
    }
}

impl<T: AsRef<str> + ?Sized> Content for T {
    fn markup(&self) -> Cow<'_, str> {
        let mut escaped = String::new();
        for character in self.as_ref().chars() {
            match character {
                '&' => escaped.push_str("&amp;"),
                '<' => escaped.push_str("&lt;"),
                '>' => escaped.push_str("&gt;"),
                '"' => escaped.push_str("&quot;"),
                '\'' => escaped.push_str("&apos;"),
                other => escaped.push(other),
            }
        }
        Cow::Owned(escaped)
    }
}

impl FromIterator<Html> for Html {
    fn from_iter<I: IntoIterator<Item = Html>>(parts: I) -> Html {
        Html(parts.into_iter().map(|part| part.0).collect())
    }
}

/// Like `format!` with named arguments, but escapes each argument that is not [`Html`] already.
macro_rules! html {
    ($template:literal $(, $name:ident = $value:expr)+ $(,)?) => {
        // `concat!` keeps the template from capturing a variable, which would not be escaped.
        $crate::html::Html(format!(
            concat!($template),
            $($name = $crate::html::Content::markup(&$value)),+
        ))
    };
}
pub(crate) use html;

#[cfg(test)]
mod tests {
    #[test]
    fn text_is_escaped_once_and_markup_is_kept() {
        let inner = html!("<b title='{text}'>{text}</b>", text = "<'&\">");
        let escaped = "&lt;&apos;&amp;&quot;&gt;";
        assert_eq!(
            html!("<p>{inner}</p>", inner = inner).0,
            format!("<p><b title='{escaped}'>{escaped}</b></p>")
        );
    }
}
