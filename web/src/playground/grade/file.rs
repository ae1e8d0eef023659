//! Reads a file as text, in the encoding that the user has chosen.

use web_sys::File;

use crate::platform::text_file::{self, Unreadable};

/// The encodings in which spreadsheets save text: the browser's label, and the name in the menu. The first is the default.
pub(super) const ENCODINGS: [(&str, &str); 16] = [
    ("utf-8", "Unicode (UTF-8)"),
    ("utf-16le", "Unicode (UTF-16)"),
    ("windows-1256", "Arabic (Windows-1256)"),
    ("windows-1257", "Baltic (Windows-1257)"),
    ("windows-1250", "Central European (Windows-1250)"),
    ("gbk", "Chinese, simplified (GBK)"),
    ("big5", "Chinese, traditional (Big5)"),
    ("windows-1251", "Cyrillic (Windows-1251)"),
    ("windows-1253", "Greek (Windows-1253)"),
    ("windows-1255", "Hebrew (Windows-1255)"),
    ("shift_jis", "Japanese (Shift JIS)"),
    ("euc-kr", "Korean (EUC-KR)"),
    ("windows-874", "Thai (Windows-874)"),
    ("windows-1254", "Turkish (Windows-1254)"),
    ("windows-1258", "Vietnamese (Windows-1258)"),
    ("windows-1252", "Western European (Windows-1252)"),
];

const UNREADABLE: &str = "The browser cannot read this file. Save it as CSV, and choose it again.";
const MALFORMED: &str = "This file is not text in the chosen encoding. Choose the one in which it was saved, or paste its \
                         rows. If it is a workbook, save the sheet as CSV.";

/// Reads a file. A byte-order mark overrides the `encoding`.
pub(super) async fn read(file: &File, encoding: &str) -> Result<String, &'static str> {
    text_file::read(file, encoding).await.map_err(|cause| match cause {
        Unreadable::TooLarge => "The file is larger than 32 MB. Split it, and grade each part.",
        Unreadable::Failed => UNREADABLE,
        Unreadable::Malformed => MALFORMED,
    })
}
