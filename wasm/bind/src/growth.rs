//! Makes the memory of a module grow by a quarter at a time.
//!
//! Rust's allocator asks for as few pages as it needs, usually one. Each growth replaces the memory's `ArrayBuffer`, and V8
//! answers that with a garbage collection. Spare pages take no RAM until they are used.

use walrus::ir::{BinaryOp, Call, Instr, InstrLocId, Value, VisitorMut, dfs_pre_order_mut};
use walrus::{ConstExpr, FunctionBuilder, FunctionId, InstrSeqBuilder, Module, ValType};

use crate::Error;

/// What `memory.grow` returns if there is no room.
const FAILED: i32 = -1;

/// Replaces each `memory.grow` with a call that uses spare pages first.
pub fn grow_ahead(module: &mut Module) -> Result<(), Error> {
    struct Redirect(FunctionId);
    impl VisitorMut for Redirect {
        fn visit_instr_mut(&mut self, instr: &mut Instr, _: &mut InstrLocId) {
            if instr.is_memory_grow() {
                *instr = Call { func: self.0 }.into();
            }
        }
    }
    let take = add_take_pages(module)?;
    for (_, function) in module.funcs.iter_local_mut().filter(|(id, _)| *id != take) {
        dfs_pre_order_mut(&mut Redirect(take), function, function.entry_block());
    }
    Ok(())
}

/// Adds a function that acts like `memory.grow`: it takes a number of pages, and returns the first of them.
fn add_take_pages(module: &mut Module) -> Result<FunctionId, Error> {
    use BinaryOp::{I32Add, I32DivU, I32Eq, I32GtU, I32Sub};
    let memory = module.get_memory_id()?;
    // The pages at the end of the memory that the allocator does not have yet.
    let spare = module.globals.add_local(ValType::I32, true, false, ConstExpr::Value(Value::I32(0)));
    let [wanted, added] = [(); 2].map(|()| module.locals.add(ValType::I32));
    let grow_or = |body: &mut InstrSeqBuilder, otherwise: &dyn Fn(&mut InstrSeqBuilder)| {
        body.local_tee(added).memory_grow(memory).i32_const(FAILED).binop(I32Eq);
        body.if_else(None, otherwise, |_| {});
    };
    let grow = |body: &mut InstrSeqBuilder| {
        body.local_get(wanted).memory_size(memory).i32_const(4).binop(I32DivU).binop(I32Add);
        grow_or(body, &|body| {
            // Near the limit, ask only for the missing pages.
            body.local_get(wanted).global_get(spare).binop(I32Sub);
            grow_or(body, &|body| {
                body.i32_const(FAILED).return_();
            });
        });
        body.global_get(spare).local_get(added).binop(I32Add).global_set(spare);
    };
    let mut function = FunctionBuilder::new(&mut module.types, &[ValType::I32], &[ValType::I32]);
    let mut body = function.func_body();
    body.local_get(wanted).global_get(spare).binop(I32GtU).if_else(None, grow, |_| {});
    body.memory_size(memory).global_get(spare).binop(I32Sub);
    body.global_get(spare).local_get(wanted).binop(I32Sub).global_set(spare);
    Ok(function.finish(vec![wanted], &mut module.funcs))
}
