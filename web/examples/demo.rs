//! Checks a demo file without a browser: `cargo run -p quorate-web --example demo -- FILE [DIRECTORY]`.
//!
//! Prints each step's sentence and facts, advice, and every problem. With a directory, it saves each step as SVG.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::rc::Rc;

use quorate_web::playground::demo::file::Demo;
use quorate_web::playground::demo::guidelines;
use quorate_web::playground::demo::rehearsal::{self, Rehearsal, SCREENS};
use quorate_web::render::draw_list::Token;
use quorate_web::render::svg;
use quorate_web::views::common::drawing::Size;

/// The style sheet that defines the colours.
const TOKENS: &str = include_str!("../style/tokens.css");

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let file = arguments.next().ok_or("usage: demo FILE [DIRECTORY]")?;
    let demo = Rc::new(Demo::read(&fs::read_to_string(file)?)?);
    let directory = arguments.next();
    let mut rehearsal = Rehearsal::new(&demo);
    for index in 0..demo.step_count() {
        let mut images = Vec::new();
        let mut frames = 1..;
        rehearsal.animate(index, |frame| {
            images.extend(frames.next().map(|number| (format!("frame{number}"), image(frame, SCREENS[0].1))));
        })?;
        images.extend(SCREENS.map(|(screen, size, _)| (screen.to_owned(), image(&rehearsal, size))));
        let facts = rehearsal.facts().0;
        let ms = rehearsal.model.playback.now.as_ms();
        println!("step {}, at {ms} ms: {}\n    {facts:?}", index + 1, rehearsal.sentence());
        if let Some(directory) = directory.as_deref().map(Path::new) {
            fs::create_dir_all(directory)?;
            for (name, image) in images {
                fs::write(directory.join(format!("{:02}-{name}.svg", index + 1)), image)?;
            }
        }
    }
    guidelines::advice(&demo)?.iter().for_each(|advice| println!("advice: {advice}"));
    let problems = rehearsal::problems(&demo)?;
    problems.iter().for_each(|problem| println!("{problem}"));
    if problems.is_empty() { Ok(()) } else { Err(format!("{} problems", problems.len()).into()) }
}

fn image(rehearsal: &Rehearsal, size: Size) -> String {
    svg::write(&rehearsal.sheet(size).list, (size.width, size.height), light_colour)
}

/// Returns a token's colour in the light theme.
fn light_colour(token: Token) -> &'static str {
    let declaration = |line: &'static str| line.trim().strip_prefix(token.property())?.strip_prefix(": ");
    let value = TOKENS.lines().find_map(declaration).expect("every token has a colour").trim_end_matches(';');
    value.strip_prefix("light-dark(").and_then(|both| both.split_once(", ")).map_or(value, |(light, _)| light)
}
