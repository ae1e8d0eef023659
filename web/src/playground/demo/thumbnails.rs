//! Keeps `web/figures.svg` current: the decisive figure of each demo, for the start page. `UPDATE_DOCS=1` rewrites it.

use std::rc::Rc;

use super::catalog::FILES;
use super::control::Positions;
use super::file::Demo;
use super::rehearsal::Rehearsal;
use crate::render::svg;
use crate::views::common::drawing::Size;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/figures.svg");
const SIZE: Size = Size::new(760.0, 400.0);

#[test]
fn each_demo_has_its_figure_on_the_start_page() {
    let mut sprites = String::from("<svg xmlns=\"http://www.w3.org/2000/svg\">\n");
    for (id, text) in FILES {
        let demo = Rc::new(Demo::read(text).expect(id));
        assert!((1..=4).contains(&demo.figures.len()), "{id}: a handout has up to four figures");
        let mut rehearsal = Rehearsal::new(&demo);
        rehearsal.jump(demo.figures[0] - 1, &Positions::new()).expect(id);
        let image = svg::inline(&rehearsal.sheet(SIZE).list, (SIZE.width, SIZE.height));
        sprites += &image.replacen("<svg", &format!("<symbol id=\"{id}\""), 1).replace("</svg>", "</symbol>\n");
        assert!(include_str!("../../../../index.html").contains(&format!("./figures.svg#{id}\"")), "{id}");
    }
    sprites += "</svg>\n";
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(PATH, &sprites).expect("writes");
    }
    let saved = std::fs::read_to_string(PATH).expect("reads");
    assert!(saved.lines().eq(sprites.lines()), "run this test with UPDATE_DOCS=1");
}
